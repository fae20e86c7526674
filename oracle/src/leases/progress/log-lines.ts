/** Only this many bytes at the end of each piece of a log are searched, so that a flood of output stays cheap. */
const LOG_TAIL_SEARCH_BYTES = 4_096;
const MAX_LINE_LENGTH = 1_000;

/** Splits a log into lines as it arrives. A carriage return, with which a progress bar redraws itself, also ends a line. */
export class LogLineSplitter {
  private rest = "";

  /** Returns the lines that these bytes complete, except one whose start was skipped. */
  split(bytes: Uint8Array): string[] {
    const isCut = bytes.length > LOG_TAIL_SEARCH_BYTES;
    const tail = Buffer.from(bytes.subarray(-LOG_TAIL_SEARCH_BYTES)).toString("latin1");
    const lines = ((isCut ? "" : this.rest) + tail).split(/[\r\n]/);
    this.rest = (lines.pop() ?? "").slice(0, MAX_LINE_LENGTH);
    return lines.slice(isCut ? 1 : 0);
  }
}
