/** Reads CSV and TSV. Papa Parse gets one record at a time, so a stray quote spoils only its own row. Rows are numbered as in a spreadsheet. */
import Papa from "papaparse";
import type { LineReader, ReadOptions } from "../fields.ts";
import type { BadRow } from "../problems.ts";
import { type Cells, cellReader, findHeader, type Header, headerByContent, trimmedRows } from "./header.ts";
import { MAX_ROW_LENGTH } from "./lines.ts";

const FORMATS = { ",": "CSV", ";": "CSV with semicolons", "\t": "TSV", "|": "CSV with bars" } as const;
type Separator = keyof typeof FORMATS;
const SEPARATORS = Object.keys(FORMATS) as Separator[];
/** The rows that decide on the separator. */
const FIRST_ROWS = 31;

const JOINS = "has a quotation mark that joins several lines";

/** Quotes that are valid, but may not mean what their writer meant. */
function doubtAbout(cells: readonly string[], separator: Separator, lines: number): string | undefined {
  if (separator === "\t" && lines > 1)
    return `${JOINS} into one row, as later lines may too. If such marks are only text, save the file as CSV`;
  return cells.some((cell) => cell.startsWith(' "'))
    ? "has a space before a quotation mark, which makes the mark part of the cell"
    : undefined;
}

const ambiguityOf = (lines: number): Pick<BadRow, "problem" | "advice"> => ({
  problem: `quotation marks enclose ${lines} lines, which may be one row or ${lines}`,
  advice: "Remove the first mark if each line is a row, or else save the file as CSV",
});

/**
 * Returns a function that takes each line, then `undefined`, and gives the records that are complete. Many writers of TSV
 * never quote, so there a cell may simply begin with a quotation mark, which must not join lines that have all `width` cells.
 * With one column, any line is a whole row, so nothing shows what such marks mean.
 */
function recordSplitter(delimiter: Separator, width = 0): (text: string | undefined) => (Cells | BadRow)[] {
  const parser = new Papa.Parser({ delimiter, newline: "\n" });
  const isWholeRow = (line: string): boolean => line === "" || line.split("\t").length === width;
  let open: string[] = [];
  let length = 0;
  let at = 1;
  return (next) => {
    const records: (Cells | BadRow)[] = [];
    for (const stack = [next]; stack.length > 0;) {
      const text = stack.pop();
      let doubt: string | undefined;
      if (text === undefined && open.length === 0) break;
      if (text === undefined || length > MAX_ROW_LENGTH) stack.push(text);
      else {
        length += text.length + 1;
        if (open.push(text) > 1 && !text.replaceAll('""', "").includes('"')) continue;
        const { data, errors }: Papa.ParseResult<string[]> = parser.parse(`${open.join("\n")}\n`, 0, false);
        if (errors[0]?.code === "MissingQuotes") continue;
        if (
          errors.length === 0 &&
          delimiter === "\t" &&
          width > 1 &&
          open.length > 1 &&
          open.every(isWholeRow)
        )
          doubt = `${JOINS}, but each of them is a whole row, so the mark is read as text`;
        else if (errors.length === 0) {
          const [cells = []] = data;
          const isAmbiguous = delimiter === "\t" && width === 1 && open.length > 1;
          records.push(
            isAmbiguous
              ? { at, cells, ...ambiguityOf(open.length) }
              : { at, cells, doubt: doubtAbout(cells, delimiter, open.length) },
          );
          [at, open, length] = [at + 1, [], 0];
          continue;
        }
      }
      const [first = "", ...later] = open;
      const problem = "a quoted cell is not closed, or has a quote that is not doubled";
      records.push(
        delimiter === "\t" ? { at, cells: first.split("\t"), doubt } : { at, cells: [first], problem },
      );
      for (const line of later.reverse()) stack.push(line);
      [at, open, length] = [at + 1, [], 0];
    }
    return records;
  };
}

/** The first lines of a file, divided by one separator. */
export interface Division {
  readonly separator: Separator;
  readonly rows: readonly Cells[];
  /** The commonest number of cells, and how many of the first rows have it. */
  readonly width: number;
  readonly fitting: number;
}

/** Returns the commonest number of cells above 1, and how many rows have it. */
function commonestWidth(rows: readonly Cells[]): [number, number] {
  const [[width, { length }] = [1, []]] = [...Map.groupBy(rows, ({ cells }) => cells.length)]
    .filter(([cells]) => cells > 1)
    .sort(([, one], [, other]) => other.length - one.length);
  return [width, length];
}

/** The separator that the file's name suggests comes first. */
export function divisionsOf(head: readonly string[], prefersTabs: boolean): Division[] {
  const separators = new Set(prefersTabs ? ["\t" as const, ...SEPARATORS] : SEPARATORS);
  return [...separators].map((separator) => {
    const records = [...head, undefined].flatMap(recordSplitter(separator));
    const rows = trimmedRows(records);
    const first = rows.slice(0, FIRST_ROWS);
    const [width, filled] = commonestWidth(first);
    // The last cells of a row may be empty.
    const places = new Set(first.map(({ at }) => at));
    const [, written] = commonestWidth(
      records.filter((record): record is Cells => places.has(Number(record.at))),
    );
    return { separator, rows, width, fitting: filled > 0 ? Math.max(filled, written) : 0 };
  });
}

/** For a file of one column. A spreadsheet quotes the cells that have its separator, so that one divides no row. */
function undividedOf(divisions: readonly Division[]): Division {
  const dividedBy = ({ rows }: Division): number => rows.filter(({ cells }) => cells.length > 1).length;
  const [usual, other] = divisions as [Division, Division];
  return { ...(dividedBy(other) < dividedBy(usual) ? other : usual), width: 1, fitting: 0 };
}

/** A mark in a few texts is no separator. It must divide the first row, or most rows. */
export const likeliestDivision = (divisions: readonly Division[]): Division =>
  divisions
    .filter(
      ({ rows, fitting }) =>
        fitting > Math.min(rows.length, FIRST_ROWS) / 2 || (fitting > 1 && rows[0]?.cells.length !== 1),
    )
    .sort((one, other) => other.fitting - one.fitting)[0] ?? undividedOf(divisions);

/** Whether nearly all of the first rows have the same number of cells, and more than one. */
export const hasColumns = ({ rows, fitting }: Division): boolean =>
  fitting > 0.75 * Math.min(rows.length, FIRST_ROWS);

/** Whether tabs divide most of the first rows. Unlike commas, they are rare in prose, except as indentation. */
export function isTabSeparated(divisions: readonly Division[]): boolean {
  const rows = divisions.find(({ separator }) => separator === "\t")?.rows.slice(0, FIRST_ROWS) ?? [];
  return rows.filter(({ cells }) => cells.filter(Boolean).length > 1).length > rows.length / 2;
}

export type TableHeader = Header & { readonly separator: Separator };

/** Finds the separator and the header together: the first row that names the columns of a layout. */
export function namedHeaderOf(divisions: readonly Division[], options: ReadOptions): TableHeader | undefined {
  const isWide = hasColumns(likeliestDivision(divisions));
  // A header of one cell fits every separator.
  return [undividedOf(divisions), ...divisions]
    .flatMap(({ rows, separator }) => {
      const header = findHeader(rows, options, isWide);
      return header ? { ...header, separator } : [];
    })
    .sort(
      (one, other) => Number(other.names.length > 1) - Number(one.names.length > 1) || one.at - other.at,
    )[0];
}

export const guessedHeaderOf = ({ rows, width, separator }: Division, options: ReadOptions): TableHeader => ({
  ...headerByContent(rows, width, options),
  separator,
});

export function tableReader(header: TableHeader, { everyRow }: ReadOptions): LineReader {
  const { separator } = header;
  const { read, ...facts } = cellReader(header, { format: FORMATS[separator], separator, everyRow });
  const split = recordSplitter(separator, header.names.length);
  // A model gets `\n` for each line break, but a result has the file's own. These are the ends of the unread lines.
  const ends: string[] = [];
  const withOwnBreaks = (record: Cells | BadRow): Cells | BadRow => {
    const shown = record.cells?.map((cell) => cell.replaceAll("\n", () => ends.shift() ?? "\n"));
    ends.shift();
    return { ...record, shown };
  };
  return {
    ...facts,
    read(text, _, end = "") {
      if (!everyRow) return split(text).flatMap(read);
      ends.push(end);
      return split(text).map(withOwnBreaks).flatMap(read);
    },
  };
}
