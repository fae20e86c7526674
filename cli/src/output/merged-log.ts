import { StringDecoder } from "node:string_decoder";
import { LiveLines } from "./live-lines.ts";
import type { Terminal } from "./terminal.ts";

/** How often to print an unfinished line, such as a progress bar, when it cannot be redrawn in place. In milliseconds. */
const PARTIAL_LINE_INTERVAL_MS = 5_000;
/** Maximum length of an unfinished line, in characters. */
const MAX_LINE_LENGTH = 16_384;

interface WorkerLineBuffer {
  readonly decoder: StringDecoder;
  line: string;
  shownAt: number;
}

/** Merges the logs of workers on stdout. A terminal shows unfinished lines live, below the others. */
export function createMergedLog(out: Terminal, workers: number): MergedLog {
  if (out.columns === undefined) return new MergedLog(workers, (line) => out.logLine(line));
  const live = new LiveLines(out);
  return new MergedLog(workers, (line) => live.above(line), { live });
}

/**
 * Merges the logs of workers line by line. If there are several workers, each line begins with the worker's name. A
 * progress bar is redrawn in place on a terminal, and otherwise printed every few seconds.
 */
export class MergedLog {
  readonly #print: (line: string) => void;
  readonly #workers: number;
  readonly #now: () => number;
  readonly #live: LiveLines | undefined;
  readonly #writers = new Map<number, WorkerLineBuffer>();

  constructor(
    workers: number,
    print: (line: string) => void,
    options: { readonly now?: () => number; readonly live?: LiveLines } = {},
  ) {
    this.#workers = workers;
    this.#print = print;
    this.#now = options.now ?? Date.now;
    this.#live = options.live;
  }

  /** Adds the next chunk of a worker's log. Chunks must arrive in order. */
  write(rank: number, bytes: Uint8Array): void {
    const writer = this.#writerOf(rank);
    const lines = (writer.line + writer.decoder.write(bytes)).split("\n");
    writer.line = lines.pop() ?? "";
    for (const line of lines) this.#show(rank, writer, applyCarriageReturns(line));
    const end = writer.line.lastIndexOf("\r");
    if (end > 0 && this.#live === undefined && this.#now() - writer.shownAt >= PARTIAL_LINE_INTERVAL_MS)
      this.#show(rank, writer, applyCarriageReturns(writer.line.slice(0, end)));
    if (end > 0) writer.line = writer.line.slice(end);
    if (writer.line.length > MAX_LINE_LENGTH) {
      this.#show(rank, writer, applyCarriageReturns(writer.line));
      writer.line = "";
    }
    this.#live?.show(this.#unfinished());
  }

  /** Erases the progress bars from the terminal, so that something else can be printed. */
  clear(): void {
    this.#live?.clear();
  }

  /** Ends the log, printing any lines that still lack a newline. */
  end(): void {
    this.#live?.end();
    for (const [rank, writer] of this.#writers) {
      if (applyCarriageReturns(writer.line) !== "")
        this.#show(rank, writer, applyCarriageReturns(writer.line));
      writer.line = "";
    }
  }

  #unfinished(): string[] {
    return [...this.#writers]
      .map(([rank, { line }]) => [rank, applyCarriageReturns(line)] as const)
      .filter(([, state]) => state !== "")
      .sort(([one], [other]) => one - other)
      .map(([rank, state]) => this.#named(rank, state));
  }

  #writerOf(rank: number): WorkerLineBuffer {
    const known = this.#writers.get(rank);
    if (known !== undefined) return known;
    const writer = { decoder: new StringDecoder("utf8"), line: "", shownAt: this.#now() };
    this.#writers.set(rank, writer);
    return writer;
  }

  #show(rank: number, writer: WorkerLineBuffer, line: string): void {
    writer.shownAt = this.#now();
    this.#print(this.#named(rank, line));
  }

  #named(rank: number, line: string): string {
    return this.#workers === 1 ? line : `worker-${rank} | ${line}`;
  }
}

/** Returns what a terminal would show for a line with carriage returns. */
function applyCarriageReturns(line: string): string {
  return line.split("\r").findLast((state) => state !== "") ?? "";
}

/** Returns the line that stands for the dropped middle of a long log, as in a result's log. It keeps two half lines apart. */
export const gapMarkerOf = (bytes: number): Uint8Array =>
  Buffer.from(`\n[${bytes} bytes of the log are left out here]\n`);
