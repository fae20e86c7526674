/** Reads CSV and TSV. Papa Parse gets one record at a time, so a stray quote spoils only its own row, and lines can be counted. */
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

/** Returns a function that takes each line, then `undefined`, and gives the records that are complete. */
function recordSplitter(delimiter: Separator): (text: string | undefined) => (Cells | BadRow)[] {
  const parser = new Papa.Parser({ delimiter, newline: "\n" });
  let open: string[] = [];
  let length = 0;
  let at = 1;
  return (next) => {
    const records: (Cells | BadRow)[] = [];
    for (const stack = [next]; stack.length > 0; ) {
      const text = stack.pop();
      if (text === undefined && open.length === 0) break;
      if (text === undefined || length > MAX_ROW_LENGTH) stack.push(text);
      else {
        length += text.length + 1;
        if (open.push(text) > 1 && !text.replaceAll('""', "").includes('"')) continue;
        const { data, errors }: Papa.ParseResult<string[]> = parser.parse(`${open.join("\n")}\n`, 0, false);
        if (errors[0]?.code === "MissingQuotes") continue;
        if (errors.length === 0) {
          records.push({ at, cells: data[0] ?? [] });
          [at, open, length] = [at + open.length, [], 0];
          continue;
        }
      }
      const [first = "", ...later] = open;
      // Many writers of TSV never quote, so a cell may simply begin with a quotation mark.
      const problem = "a quoted cell is not closed, or has a quote that is not doubled";
      records.push(delimiter === "\t" ? { at, cells: first.split("\t") } : { at, problem });
      for (const line of later.reverse()) stack.push(line);
      [at, open, length] = [at + 1, [], 0];
    }
    return records;
  };
}

/** Quotes that are valid, but probably do not mean what their writer meant. */
function doubtAbout(cells: readonly string[], separator: Separator): string | undefined {
  if (cells.some((cell) => cell.startsWith(' "')))
    return "has a space before a quotation mark, which makes the mark part of the cell";
  if (separator === "\t" && cells.some((cell) => cell.includes("\t") && cell.includes("\n")))
    return "has a quotation mark that joins several lines with tabs into one row";
  return undefined;
}

/** The first lines of a file, divided by one separator. */
export interface Division {
  readonly separator: Separator;
  readonly rows: readonly Cells[];
  /** The commonest number of cells, and how many of the first rows have it. */
  readonly width: number;
  readonly fitting: number;
}

export function divisionsOf(head: readonly string[], prefersTabs: boolean): Division[] {
  const separators = new Set(prefersTabs ? ["\t" as const, ...SEPARATORS] : SEPARATORS);
  return [...separators].map((separator) => {
    const rows = trimmedRows([...head, undefined].flatMap(recordSplitter(separator)));
    const [[width, { length }] = [1, []]] = [
      ...Map.groupBy(rows.slice(0, FIRST_ROWS), ({ cells }) => cells.length),
    ]
      .filter(([cells]) => cells > 1)
      .sort(([, one], [, other]) => other.length - one.length);
    return { separator, rows, width, fitting: length };
  });
}

export const likeliestDivision = (divisions: readonly Division[]): Division =>
  divisions.toSorted((one, other) => other.fitting - one.fitting)[0] as Division;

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
  return divisions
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

export function tableReader(header: TableHeader): LineReader {
  const { separator } = header;
  const { read, ...facts } = cellReader(header, FORMATS[separator], (cells) => doubtAbout(cells, separator));
  const split = recordSplitter(separator);
  return { ...facts, read: (text) => split(text).flatMap(read) };
}
