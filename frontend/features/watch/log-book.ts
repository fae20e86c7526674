import { FOLLOWED_LOGS } from "@dekuper/client";
import { formatBytes } from "@dekuper/protocol";

/** The last lines of a run's logs, as text. */
export interface RunLogs {
  /** By the worker's rank. */
  readonly byRank: ReadonlyMap<number, string>;
  /** Lines of the first workers in the order in which they came, each with its worker's name. */
  readonly merged: string;
}
export const NO_LOGS: RunLogs = { byRank: new Map(), merged: "" };

/** Maximum number of characters of a log to show. The result contains the whole log. */
const MAX_CHARACTERS = 200_000;
/** A line without an end is cut here, characters. */
const MAX_LINE = 16_384;

interface Writer {
  readonly decoder: TextDecoder;
  /** Lines that have ended. */
  lines: string;
  /** The line that is being written. */
  open: string;
}

/** Turns the bytes of a run's logs into text, without colours and without the earlier states of progress bars. */
export class LogBook {
  readonly #writers = new Map<number, Writer>();
  #merged = "";

  /** Takes the next bytes of a worker's log. */
  write(rank: number, bytes: Uint8Array): void {
    const writer = this.#writerOf(rank);
    const text = plain(writer.open + writer.decoder.decode(bytes, { stream: true }));
    const lines = text.split("\n");
    writer.open = (lines.pop() ?? "").slice(-MAX_LINE);
    this.#add(rank, writer, lines.map(lastState));
  }

  /** Notes that a very long log lacks bytes in its middle. */
  gap(rank: number, bytes: number): void {
    this.#add(rank, this.#writerOf(rank), [`[${formatBytes(bytes)} of this log are left out here]`]);
  }

  /** Flushes unfinished lines at the end of the logs. */
  end(): void {
    for (const [rank, writer] of this.#writers) {
      const line = lastState(writer.open);
      writer.open = "";
      if (line !== "") this.#add(rank, writer, [line]);
    }
  }

  logs(): RunLogs {
    const texts = [...this.#writers].map(
      ([rank, { lines, open }]) => [rank, lines + lastState(open)] as const,
    );
    return { byRank: new Map(texts), merged: this.#merged };
  }

  #add(rank: number, writer: Writer, lines: readonly string[]): void {
    const text = (from: readonly string[]) => from.map((line) => `${line}\n`).join("");
    writer.lines = (writer.lines + text(lines)).slice(-MAX_CHARACTERS);
    if (rank >= FOLLOWED_LOGS) return;
    const named = lines.map((line) => `worker-${rank} | ${line}`);
    this.#merged = (this.#merged + text(named)).slice(-MAX_CHARACTERS);
  }

  #writerOf(rank: number): Writer {
    const writer = this.#writers.get(rank) ?? { decoder: new TextDecoder(), lines: "", open: "" };
    this.#writers.set(rank, writer);
    return writer;
  }
}

/** The last lines of a log that are not empty. */
export function lastLines(log: string, count: number): string {
  return log
    .slice(-count * MAX_LINE)
    .split("\n")
    .filter((line) => line.trim() !== "")
    .slice(-count)
    .join("\n");
}

/** Without terminal colours and cursor movements. */
function plain(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences are what is looked for
  return text.replaceAll(/\u001b\[[0-9;?]*[A-Za-z]/g, "");
}

/** What a terminal would show of a line that was written over with carriage returns. */
function lastState(line: string): string {
  return line.split("\r").findLast((state) => state !== "") ?? "";
}
