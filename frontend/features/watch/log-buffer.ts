import { formatBytes, LogCurves } from "@dekuper/protocol";

export interface LogLine {
  readonly rank: number;
  /** May contain ANSI colour codes, but no other escape sequences. */
  readonly text: string;
}

/** Beyond this many characters, the oldest lines are dropped. Each line counts as its length plus `LINE_OVERHEAD`. */
const MAX_CHARACTERS = 64_000_000;
const LINE_OVERHEAD = 64;
/** Lines with more characters than this are split. */
const MAX_LINE_LENGTH = 16_384;
/** Maximum number of points that a chart draws for each metric. */
export const MAX_CHART_POINTS = 2_000;
// biome-ignore-start lint/suspicious/noControlCharactersInRegex: escape sequences are what is looked for
const ANSI_COLOUR = /\u001b\[[0-9;]*m/g;
const ANSI_CURSOR_CONTROL = /\u001b\[[0-9;?]*[A-Za-ln-z]/g;
// biome-ignore-end lint/suspicious/noControlCharactersInRegex: as above

export const withoutColours = (text: string): string => text.replaceAll(ANSI_COLOUR, "");

interface WorkerLogState {
  readonly decoder: TextDecoder;
  /** `open` is the unfinished line, and `last` is the latest complete line that is not blank. */
  open: string;
  last: string;
}

/** Turns the bytes of a run's logs into lines, without the earlier states of progress bars. */
export class LogBuffer {
  /** Incremented on every change. */
  version = 0;
  /** Number of old lines dropped to stay within the size limit. */
  dropped = 0;
  /** The metrics parsed from the first worker's log, including dropped lines and every update of a progress bar. */
  readonly curves = new LogCurves(undefined, MAX_CHART_POINTS);
  readonly #writers = new Map<number, WorkerLogState>();
  readonly #lines: LogLine[] = [];
  readonly #most: number;
  #characters = 0;
  /** Text not yet passed to `curves`, because it may end in the middle of a number. */
  #unread = "";

  constructor(most = MAX_CHARACTERS) {
    this.#most = most;
  }

  /** Appends the next bytes of a worker's log. */
  write(rank: number, bytes: Uint8Array): void {
    const writer = this.#writerOf(rank);
    const text = writer.decoder.decode(bytes, { stream: true });
    if (rank === 0) this.#measure(text);
    const lines = (writer.open + text).split("\n");
    const open = lines.pop() ?? "";
    writer.open = open.slice(open.trimEnd().lastIndexOf("\r") + 1);
    if (writer.open.length > MAX_LINE_LENGTH) [lines[lines.length], writer.open] = [writer.open, ""];
    for (const line of lines) this.#add(rank, visibleTextOf(line));
    this.version++;
  }

  /** Adds a marker line for the bytes omitted from the middle of a very long log. */
  gap(rank: number, bytes: number): void {
    this.#add(rank, `[${formatBytes(bytes)} of this log are left out here]`);
    this.version++;
  }

  /** Returns the lines of one worker or of all workers, in order of arrival. Unfinished lines come last. */
  lines(rank?: number): LogLine[] {
    const open = [...this.#writers].map(([rank, { open }]) => ({ rank, text: visibleTextOf(open) }));
    const all = this.#lines.concat(open.filter(({ text }) => text !== ""));
    return rank === undefined ? all : all.filter((line) => line.rank === rank);
  }

  newest(rank: number): string {
    const { open = "", last = "" } = this.#writers.get(rank) ?? {};
    return withoutColours(visibleTextOf(open) || last);
  }

  /** Returns a worker's last non-blank lines, without colour codes. */
  tail(rank: number, count: number): string {
    const texts = this.lines(rank)
      .filter(({ text }) => /\S/.test(text))
      .slice(-count)
      .map(({ text }) => text);
    return withoutColours(texts.join("\n"));
  }

  #measure(text: string): void {
    const states = (this.#unread + text).split(/[\r\n]/);
    this.#unread = (states.pop() ?? "").slice(0, MAX_LINE_LENGTH);
    for (const state of states) this.curves.read(withoutColours(state));
  }

  #add(rank: number, line: string): void {
    if (line.trim() !== "") this.#writerOf(rank).last = line.slice(0, MAX_LINE_LENGTH);
    for (let at = 0; at === 0 || at < line.length; at += MAX_LINE_LENGTH) {
      const text = line.slice(at, at + MAX_LINE_LENGTH);
      this.#lines.push({ rank, text });
      this.#characters += text.length + LINE_OVERHEAD;
    }
    if (this.#characters <= this.#most) return;
    for (const { text } of this.#lines.splice(0, Math.ceil(this.#lines.length / 4))) {
      this.#characters -= text.length + LINE_OVERHEAD;
      this.dropped++;
    }
  }

  #writerOf(rank: number): WorkerLogState {
    const writer = this.#writers.get(rank) ?? { decoder: new TextDecoder(), open: "", last: "" };
    this.#writers.set(rank, writer);
    return writer;
  }
}

/** What a terminal would show of a line that was written over with carriage returns. */
function visibleTextOf(line: string): string {
  return (
    line
      .replaceAll(ANSI_CURSOR_CONTROL, "")
      .split("\r")
      .findLast((state) => state !== "") ?? ""
  );
}
