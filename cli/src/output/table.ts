/**
 * Prints tables and lists of fields. On a terminal, a table always fits the width, and no word is cut or broken, so that ids,
 * names and amounts can be copied. A pipe gets every column, and one line for each row.
 */

import type { Terminal } from "./terminal.ts";
import { displayWidth, padEnd, padStart, wrapText } from "./width.ts";

export type Field = readonly [name: string, value: string | undefined];

export interface Column {
  readonly title: string;
  /** True to right-align the column, as for numbers. Its cells are never wrapped. */
  readonly right?: boolean;
  /** Makes the column optional. If the terminal is too narrow, the highest numbers are hidden first, unless with `--verbose`. */
  readonly spare?: number;
  /** True for prose, which is word-wrapped before any column is hidden. */
  readonly wraps?: boolean;
}

/** The narrowest width to which prose is word-wrapped while there is another way to make room. */
export const MIN_WRAP_WIDTH = 24;
/** Columns get no narrower than this. If there are too many of them, the last ones are printed below each row. */
const MIN_COLUMN_WIDTH = 12;
const GAP = "  ";

interface Cell {
  readonly text: string;
  readonly width: number;
  /** The width of its longest word, or of the whole cell if it must not be wrapped. */
  readonly minWidth: number;
}

interface MeasuredColumn extends Column {
  readonly cells: readonly Cell[];
}

/** Says how wide a column may be. */
type Limit = (column: Column) => number;

/** Prints rows under titles, each column as wide as its widest cell if there is room. */
export function printTable(
  out: Terminal,
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
): void {
  for (const line of formatTable(out, columns, rows)) out.line(line);
}

/** Returns the lines that `printTable` prints. The first has the titles. */
export function formatTable(
  out: Terminal,
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
): string[] {
  const room = out.columns || Number.POSITIVE_INFINITY;
  const all = columns.map((column, at) => ({
    ...column,
    cells: rows.map((row) => measure(out.printable(row[at] ?? ""), column)),
  }));
  const shown = out.isVerbose ? all : withoutSpares(all, room);
  const { placed, limit } = fit(shown, room);
  const widths = placed.map((column) => widthOf(column, limit));
  const lineOf = (texts: readonly (string | undefined)[]): string =>
    placed
      .map(({ right }, at) => (right ? padStart : padEnd)(texts[at] ?? "", widths[at] ?? 0))
      .join(GAP)
      .trimEnd();
  const body = rows.flatMap((_, row) => {
    const [above, below, stacks]: [string[], string[], string[][]] = [[], [], []];
    for (const [at, { title, cells }] of shown.entries()) {
      const { text, minWidth } = cells[row] as Cell;
      const width = widths[at];
      const isInside = width !== undefined && minWidth <= width;
      stacks.push(isInside ? wrapText(text, width) : []);
      // As in `df`, a long name gets a line of its own. Any other cell follows its row, after its title.
      if (isInside || text === "") continue;
      if (at === 0) above.push(...wrapText(text, room));
      else below.push(...wrapText(`${GAP}${title && `${out.dim(title)} `}${text}`, room));
    }
    const height = Math.max(1, ...stacks.map(({ length }) => length));
    const lines = Array.from({ length: height }, (_, line) => lineOf(stacks.map((stack) => stack[line])));
    return [...above, ...lines.filter((line) => line !== "" || above.length === 0), ...below];
  });
  return [out.dim(lineOf(placed.map(({ title }) => title))), ...body];
}

function measure(text: string, { right }: Column): Cell {
  const widest = (parts: string[]): number =>
    parts.reduce((most, part) => Math.max(most, displayWidth(part)), 0);
  const width = widest(text.split("\n"));
  const indent = /^ */.exec(text)?.[0].length ?? 0;
  return { text, width, minWidth: right ? width : Math.min(width, indent + widest(text.split(/[ \n]/))) };
}

/** A cell that cannot be wrapped to the limit is printed outside the column, and so does not widen it. */
function widthOf(column: MeasuredColumn, limit: Limit): number {
  const most = column.right ? Number.POSITIVE_INFINITY : limit(column);
  return column.cells.reduce(
    (widest, { width, minWidth }) => (minWidth > most ? widest : Math.max(widest, Math.min(width, most))),
    displayWidth(column.title),
  );
}

const fits = (columns: readonly MeasuredColumn[], limit: Limit, room: number): boolean =>
  columns.reduce((sum, column) => sum + GAP.length + widthOf(column, limit), -GAP.length) <= room;

const onlyProse =
  (width: number): Limit =>
  ({ wraps }) =>
    wraps ? width : Number.POSITIVE_INFINITY;

/** Hides as few optional columns as possible. A cell that is too long even without them gets its own line, and costs none. */
function withoutSpares(columns: readonly MeasuredColumn[], room: number): readonly MeasuredColumn[] {
  const spares = columns
    .filter(({ spare }) => spare !== undefined)
    .sort((one, other) => (other.spare ?? 0) - (one.spare ?? 0));
  const without = (count: number) => columns.filter((column) => !spares.slice(0, count).includes(column));
  for (const limit of [onlyProse(MIN_WRAP_WIDTH), () => MIN_WRAP_WIDTH])
    for (let count = 0; count <= spares.length; count++)
      if (fits(without(count), limit, room)) return without(count);
  return without(spares.length);
}

/** Finds the most generous limit at which the columns fit. It narrows prose first, then all columns, and then leaves some out. */
function fit(
  columns: readonly MeasuredColumn[],
  room: number,
): { readonly placed: readonly MeasuredColumn[]; readonly limit: Limit } {
  const limits: Limit[] = [() => room];
  if (Number.isFinite(room)) {
    for (let width = room; width >= MIN_WRAP_WIDTH; width--) limits.push(onlyProse(width));
    for (let width = room; width >= MIN_COLUMN_WIDTH; width--) limits.push(() => width);
  }
  const limit = limits.find((one) => fits(columns, one, room));
  if (limit === undefined && columns.length > 1) return fit(columns.slice(0, -1), room);
  return { placed: columns, limit: limit ?? (() => room) };
}

/**
 * Prints `name  value` lines with aligned values, broken between words where the terminal is too narrow. Undefined values are
 * left out.
 */
export function printFields(out: Terminal, fields: readonly Field[]): void {
  const shown = fields.map(([name, value]): Field => [name, value && out.printable(value)]);
  for (const line of formatFields(shown, out.columns, (name) => out.dim(name))) out.line(line);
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
