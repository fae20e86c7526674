/** What one part of a bench found. */
export interface Report {
  /** For `--json`. */
  readonly figures: object;
  /** Missing if the part was skipped. */
  readonly section?: Section;
}

/** A section of docs/reference/benchmarks.md, in Markdown. */
export interface Section {
  readonly title: string;
  readonly table: string;
  /** How the figures were measured, and what they leave out. */
  readonly method: string;
}

/** Tells how a measurement is going, on stderr. */
export function say(line: string): void {
  process.stderr.write(`${line}\n`);
}

/** A Markdown table. */
export function markdownTable(
  head: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): string {
  const line = (cells: readonly (string | number)[]) => `| ${cells.join(" | ")} |`;
  return [line(head), line(head.map((_, index) => (index === 0 ? "---" : "---:"))), ...rows.map(line)].join(
    "\n",
  );
}

/** The q-quantile (0..1) by the nearest rank. */
export function quantile(values: readonly number[], q: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return Math.round(sorted[Math.min(sorted.length - 1, Math.ceil(q * sorted.length) - 1)] ?? Number.NaN);
}

/** Rounds to two decimals. */
export const rounded = (value: number, decimals = 2) => Number(value.toFixed(decimals));

/** Returns the number in a pattern's first group. Throws with the text if there is none. */
export function numberIn(text: string, pattern: RegExp): number {
  const value = Number(pattern.exec(text)?.[1]);
  if (Number.isNaN(value)) throw new Error(`There is no ${pattern} in:\n${text}`);
  return value;
}
