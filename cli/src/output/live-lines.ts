import type { Terminal } from "./terminal.ts";

/** Minimum time between updates, in milliseconds, because progress bars change faster than people can read. */
const REDRAW_INTERVAL_MS = 100;

/** Lines at the bottom of a terminal that are redrawn in place, such as the progress bars of several workers. */
export class LiveLines {
  readonly #out: Terminal;
  #lines: readonly string[] = [];
  /** The number of lines currently drawn on the terminal. */
  #height = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(out: Terminal) {
    this.#out = out;
  }

  /** Replaces the lines after a short delay. */
  show(lines: readonly string[]): void {
    this.#lines = lines;
    this.#timer ??= setTimeout(() => this.#paint(), REDRAW_INTERVAL_MS).unref();
  }

  /** Prints a permanent line above the lines that are being redrawn. */
  above(line: string): void {
    this.clear();
    this.#out.logLine(line);
    this.#timer ??= setTimeout(() => this.#paint(), REDRAW_INTERVAL_MS).unref();
  }

  /** Wipes the lines, so that something else can be printed. */
  clear(): void {
    if (this.#height > 0) this.#out.streams.stdout.write(`\u001b[${this.#height}A\u001b[J`);
    this.#height = 0;
  }

  /** Removes the lines permanently. */
  end(): void {
    clearTimeout(this.#timer);
    this.#lines = [];
    this.clear();
  }

  #paint(): void {
    this.#timer = undefined;
    this.clear();
    const { columns = 80, rows = 24 } = this.#out.streams.stdout;
    const most = Math.max(1, Math.floor(rows / 2));
    const shown = this.#lines.length <= most ? this.#lines : this.#lines.slice(0, most - 1);
    const more = this.#lines.length - shown.length;
    const lines = more === 0 ? shown : [...shown, `and ${more} more`];
    for (const line of lines) this.#out.logLine([...line].slice(0, columns - 1).join(""));
    this.#height = lines.length;
  }
}
