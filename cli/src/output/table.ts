import type { Terminal } from "./terminal.ts";
import { displayWidth, padEnd, padStart, wrapLine, wrapText } from "./width.ts";

export type Field = readonly [name: string, value: string | undefined];

export interface Column {
  readonly title: string;
  /** True to right-align the column, as for numbers. */
  readonly right?: boolean;
  /** Makes the column optional. If the terminal is too narrow, the columns with the highest number are hidden first. */
  readonly spare?: number;
  /** True to word-wrap the column when the terminal is too narrow. Applies only to the last column. */
  readonly wraps?: boolean;
}

/** The narrowest width to which text is word-wrapped. With less space, the terminal breaks the lines itself. */
export const MIN_WRAP_WIDTH = 24;

/** Prints rows under titles, each column as wide as its widest cell. */
export function printTable(
  out: Terminal,
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
): void {
  for (const line of formatTable(out, columns, rows)) out.line(line);
}

/** Returns the lines that `printTable` prints. */
export function formatTable(
  out: Terminal,
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
): string[] {
  const widths = columns.map(({ title }, at) =>
    Math.max(displayWidth(title), ...rows.map((row) => displayWidth(row[at] ?? ""))),
  );
  const shown = selectVisibleColumns(columns, widths, out.columns);
  const lineOf = (cells: readonly string[]) =>
    columns
      .map(({ right }, at) => (right ? padStart : padEnd)(cells[at] ?? "", widths[at] ?? 0))
      .filter((_, at) => shown.has(at))
      .join("  ")
      .trimEnd();
  const last = columns.length - 1;
  const indent = [...shown].filter((at) => at !== last).reduce((sum, at) => sum + (widths[at] ?? 0) + 2, 0);
  const room = (out.columns ?? Number.POSITIVE_INFINITY) - indent;
  const body = rows.flatMap((row) => {
    if (columns[last]?.wraps !== true || room < MIN_WRAP_WIDTH) return lineOf(row);
    const [first = "", ...rest] = wrapLine(row[last] ?? "", room);
    return [lineOf([...row.slice(0, last), first]), ...rest.map((line) => " ".repeat(indent) + line)];
  });
  return [out.dim(lineOf(columns.map(({ title }) => title))), ...body];
}

/** Returns the indexes of the columns to show, dropping optional columns until the table fits the terminal. */
function selectVisibleColumns(
  columns: readonly Column[],
  widths: readonly number[],
  room: number | undefined,
): ReadonlySet<number> {
  const shown = new Set(columns.keys());
  const spare = [...shown]
    .filter((at) => columns[at]?.spare !== undefined)
    .sort((one, other) => (columns[other]?.spare ?? 0) - (columns[one]?.spare ?? 0));
  const width = () => [...shown].reduce((sum, at) => sum + (widths[at] ?? 0) + 2, -2);
  if (columns.at(-1)?.wraps === true) return shown;
  while (room !== undefined && width() > room) {
    const next = spare.shift();
    if (next === undefined) break;
    shown.delete(next);
  }
  return shown;
}

/**
 * Prints `name  value` lines with aligned values, broken between words where the terminal is too narrow. Undefined values are
 * left out.
 */
export function printFields(out: Terminal, fields: readonly Field[]): void {
  for (const line of formatFields(fields, out.columns, (name) => out.dim(name))) out.line(line);
}

/** Returns the lines that `printFields` prints, for a stream that is `columns` wide. */
export function formatFields(
  fields: readonly Field[],
  columns: number | undefined,
  paintName: (name: string) => string,
): string[] {
  const shown = fields.filter((field): field is [string, string] => field[1] !== undefined);
  const width = Math.max(...shown.map(([name]) => displayWidth(name)));
  const room = Math.max(MIN_WRAP_WIDTH, (columns ?? Number.POSITIVE_INFINITY) - width - 2);
  return shown.flatMap(([name, value]) =>
    wrapText(value, room).map(
      (line, at) => `${at === 0 ? paintName(padEnd(name, width)) : " ".repeat(width)}  ${line}`,
    ),
  );
}
