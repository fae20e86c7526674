/** Finds a table's header among its first rows, or finds that it has none, and turns rows of cells into records. */
import { contentOf, isNumber } from "../column-content.ts";
import {
  type CellFault,
  type DataRecord,
  isBlank,
  type ReadOptions,
  type RecordFacts,
  type TableFacts,
} from "../fields.ts";
import { type BadRow, counted, dataError, quoted } from "../problems.ts";
import { chosenColumnsOf, columnsUsedBy, findColumn, findLayout, isPosition } from "../roles.ts";

const MAX_TITLE_ROWS = 30;
const MAX_NAME_LENGTH = 40;

export interface Cells {
  readonly at: number;
  readonly cells: readonly string[];
  /** The cells as their owner sees them, if a model gets them in another form. */
  readonly shown?: readonly string[] | undefined;
  /** By column. */
  readonly faults?: readonly (CellFault | undefined)[] | undefined;
  readonly isHidden?: boolean;
  /** Continues a warning that begins with the row's number. */
  readonly doubt?: string | undefined;
}

export interface Header {
  /** 0 if the table has none, and its names are then empty. */
  readonly at: number;
  /** Its last row, if it has several. */
  readonly end?: number;
  readonly names: readonly string[];
  readonly warnings: readonly string[];
}

const widthOf = (cells: readonly string[]): number => cells.findLastIndex((cell) => !isBlank(cell)) + 1;

export const trimmedRows = (records: readonly (Cells | BadRow)[]): Cells[] =>
  records
    .filter((record): record is Cells => !("problem" in record) && widthOf(record.cells) > 0)
    .map(({ at, cells }) => ({ at, cells: cells.slice(0, widthOf(cells)).map((cell) => cell.trim()) }));

const headerAt = ({ at, cells }: Cells, titles: number): Header => ({
  at,
  names: cells,
  warnings: titles > 0 ? [`The header is in row ${at}, so the text above it is ignored.`] : [],
});

/** Whether the first row is more like the rows below it than like their names. */
function beginsWithData([first, ...body]: readonly Cells[]): boolean {
  if (first === undefined) return false;
  // pandas numbers the columns that have no names.
  const names = first.cells.filter(Boolean);
  if (names.length > 1 && names.every((name, at) => name === String(at))) return false;
  const votes = first.cells.map((cell, column) => {
    const { content, distinct, isNumeric, length } = contentOf(body.map(({ cells }) => cells[column]));
    if (cell === "" || content === "empty") return 0;
    if (isNumeric) return isNumber(cell) ? 2 : -3;
    if (content === "category" || content === "constant") return distinct.has(cell) ? 3 : -1;
    if (content === "code") return /\d/.test(cell) ? 1 : -1;
    const isName = cell.length <= MAX_NAME_LENGTH && /^[\p{L}\p{N}_]+([ -][\p{L}\p{N}_]+){0,2}$/u.test(cell);
    return isName ? (cell.length < length / 2 ? -1 : 0) : cell.length > length / 2 ? 1.5 : 0.5;
  });
  return votes.reduce((sum: number, vote) => sum + vote, 0) > 0;
}

/** Returns the first row that names the chosen columns, or those of a layout. `isWide`: most rows have several cells. */
export function findHeader(
  rows: readonly Cells[],
  options: ReadOptions,
  isWide: boolean,
): Header | undefined {
  if (options.format === "headerless") return undefined;
  const chosen = chosenColumnsOf(options);
  // Any row of data may have a cell "1".
  const named = chosen.filter((name) => !isPosition(name));
  if (chosen.length > 0 && named.length === 0) return undefined;
  const headers = rows.slice(0, MAX_TITLE_ROWS + 1).flatMap((row, titles) => {
    const { at, cells } = row;
    const layout = findLayout(cells, options);
    if (chosen.length > 0 ? !named.every((name) => findColumn(cells, name)) : layout === undefined) return [];
    // A title or a row of data may happen to have such words as "Review" or "question".
    const above = rows[titles - 1];
    const isBelowData =
      cells.length > 2 && above?.at === at - 1 && above.cells.filter(Boolean).length >= cells.length;
    if (chosen.length === 0 && (cells.length === 1 ? isWide : isBelowData)) return [];
    return { ...headerAt(row, titles), used: columnsUsedBy(layout?.columns ?? {}) };
  });
  // A lone cell such as "Text" may be a title.
  const header = headers.find(({ names }) => names.length > 1) ?? headers[0];
  const twice = header?.used.find((name) => header.names.indexOf(name) !== header.names.lastIndexOf(name));
  if (twice !== undefined)
    throw dataError("format", `Row ${header?.at} names two columns ${quoted(twice)}.`, "Rename one of them.");
  return header;
}

/** For a table whose columns' names say nothing. Most of its rows have `width` cells. */
export function headerByContent(rows: readonly Cells[], width: number, options: ReadOptions): Header {
  const titles = Math.max(
    0,
    rows.findIndex(({ cells }) => cells.length >= width),
  );
  const first = rows[titles];
  const isData = options.format ? options.format === "headerless" : beginsWithData(rows.slice(titles));
  if (isData || first === undefined) return { at: 0, names: Array(width).fill(""), warnings: [] };
  const header = headerAt(first, titles);
  const isByPosition = chosenColumnsOf(options).some(
    (name) => isPosition(name) && !first.cells.includes(name),
  );
  return isByPosition && options.format === undefined
    ? {
        ...header,
        warnings: [...header.warnings, `Row ${first.at} looks like a header, so it is not a row.`],
      }
    : header;
}

const columnName = (names: readonly string[], at: number, name = names[at] ?? ""): string =>
  name === "" && !names.includes(String(at + 1))
    ? String(at + 1)
    : name !== "" && names.indexOf(name) === at
      ? name
      : `${name}(${at + 1})`;

/** `read` takes all rows in order, from the first of the file. Without a separator, they are those of a sheet. */
export function cellReader(
  { at: start, end = start, names, warnings: first }: Header,
  {
    format,
    separator,
    everyRow,
  }: Pick<RecordFacts, "format"> & Pick<TableFacts, "separator"> & Pick<ReadOptions, "everyRow">,
): RecordFacts & { read(record: Cells | BadRow): DataRecord | BadRow | [] } {
  const columns = names.map((_, at) => columnName(names, at));
  const table = {
    separator,
    above: [] as (readonly string[])[],
    header: undefined as Cells["cells"] | undefined,
  };
  const warnings = [...first];
  const warned = new Set<string>();
  const warnOnce = (at: number, what: string | undefined): void => {
    if (what === undefined || warned.has(what)) return;
    warned.add(what);
    warnings.push(`Row ${at} ${what}.`);
  };
  // A stray separator shifts the cells after it, so a row may be only as wide as the first. A sheet has none.
  const fewest = separator && !everyRow ? names.length : 0;
  let most = separator ? undefined : Number.POSITIVE_INFINITY;
  return {
    format: start > 0 ? format : `${format} without a header`,
    columns,
    isPositional: start === 0,
    unit: "row",
    table,
    warnings,
    read(record) {
      const [at, cells = []] = [Number(record.at), record.cells];
      const shown = ("shown" in record && record.shown) || cells;
      const width = widthOf(cells);
      if (at >= start && width > 0) most ??= Math.max(names.length, width > names.length ? 0 : cells.length);
      if (at < start) table.above.push(shown);
      if (at === start) table.header = shown;
      if (at <= start) return [];
      if ("problem" in record) return record;
      warnOnce(at, record.doubt);
      if (width > 0 && (cells.length < fewest || width > (most ?? 0))) {
        const expected = `${start > 0 ? "the header has" : "most rows have"} ${cells.length < fewest ? fewest : most}`;
        return { at, cells: shown, problem: `it has ${counted(cells.length, "cell")}, but ${expected}` };
      }
      while (columns.length < width) columns.push(columnName(names, columns.length));
      const isHeader = start > 0 && names.every((name, column) => (cells[column] ?? "").trim() === name);
      if (isHeader && at > end) warnOnce(at, "repeats the header, and all such rows are ignored");
      const fields = Object.fromEntries(
        columns.map((name, column) => [name, record.faults?.[column] ?? cells[column] ?? ""]),
      );
      if (width === 0 || isHeader || at <= end) return { at, fields, cells: shown, isFiller: true };
      return { at, fields, cells: shown, ...(record.isHidden && { isHidden: true }) };
    },
  };
}
