/** Reads CSV and TSV. Papa Parse gets one record at a time, so a stray quote spoils only its own row, and lines can be counted. */
import Papa from "papaparse";
import { MAX_ROW_LENGTH } from "./lines.ts";
import { type BadRow, counted, dataError, quoted } from "./problems.ts";
import { findLayout, type RoleChoices } from "./roles.ts";
import { isBlank, type ReadRow, type RowReader, rowOf } from "./rows.ts";

const FORMATS = { ",": "CSV", ";": "CSV with semicolons", "\t": "TSV", "|": "CSV with bars" } as const;
type Separator = keyof typeof FORMATS;
const SEPARATORS = Object.keys(FORMATS) as Separator[];
const MAX_TITLE_ROWS = 30;

interface Cells {
  readonly at: number;
  readonly cells: readonly string[];
}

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

const widthOf = (cells: readonly string[]): number => cells.findLastIndex((cell) => !isBlank(cell)) + 1;

function firstRecords(head: readonly string[], separator: Separator): Cells[] {
  return [...head, undefined]
    .flatMap(recordSplitter(separator))
    .filter((record): record is Cells => "cells" in record && widthOf(record.cells) > 0)
    .slice(0, MAX_TITLE_ROWS + 1)
    .map(({ at, cells }) => ({ at, cells: cells.slice(0, widthOf(cells)).map((cell) => cell.trim()) }));
}

/** Returns those of the first rows that have the commonest width. */
function commonestRows(head: readonly string[]): readonly Cells[] {
  const groups = SEPARATORS.flatMap((separator) => [
    ...Map.groupBy(firstRecords(head, separator), ({ cells }) => cells.length),
  ]);
  const weightOf = ([width, rows]: [number, Cells[]]): number => (width > 1 ? rows.length : 0);
  return groups.sort((one, other) => weightOf(other) - weightOf(one))[0]?.[1] ?? [];
}

/** For a table whose columns' names say nothing. */
export const likelyHeader = (head: readonly string[]): readonly string[] =>
  commonestRows(head)[0]?.cells ?? [];

/** Whether nearly all of the first rows have the same number of cells, and more than one. */
export function hasColumns(head: readonly string[]): boolean {
  const rows = commonestRows(head);
  return (rows[0]?.cells.length ?? 0) > 1 && rows.length > 0.75 * firstRecords(head, ",").length;
}

/** Whether tabs divide most of the first rows. Unlike commas, they are rare in prose, except as indentation. */
export function isTabSeparated(head: readonly string[]): boolean {
  const rows = firstRecords(head, "\t");
  return rows.filter(({ cells }) => cells.filter(Boolean).length > 1).length > rows.length / 2;
}

/** A title or a row of data may happen to have such words as "Review" or "question". */
function isUnlikelyHeader({ at, cells }: Cells, above: Cells | undefined, head: readonly string[]): boolean {
  if (cells.length === 1) return hasColumns(head);
  return cells.length > 2 && above?.at === at - 1 && above.cells.filter(Boolean).length >= cells.length;
}

/** Quotes that are valid, but probably do not mean what their writer meant. */
function doubtAbout(cells: readonly string[], separator: Separator): string | undefined {
  if (cells.some((cell) => cell.startsWith(' "')))
    return "has a space before a quotation mark, which makes the mark part of the cell";
  if (separator === "\t" && cells.some((cell) => cell.includes("\t") && cell.includes("\n")))
    return "has a quotation mark that joins several lines with tabs into one row";
  return undefined;
}

/** Finds the separator and the header in the first lines, `head`: the first row that names the columns of a layout. */
export function tableReader(
  head: readonly string[],
  choices: RoleChoices,
  isTsv: boolean,
): RowReader | undefined {
  const hasChosen = Object.values(choices.columns ?? {}).some(Boolean);
  const headers = (isTsv ? ["\t" as const, ...SEPARATORS] : SEPARATORS).flatMap((separator) =>
    firstRecords(head, separator).flatMap((record, titles, records) => {
      const layout = findLayout(record.cells, choices);
      if (!layout || (!hasChosen && isUnlikelyHeader(record, records[titles - 1], head))) return [];
      return { ...record, separator, layout, titles };
    }),
  );
  // A lone cell such as "Text" may be a title.
  const rankOf = ({ cells, at }: Cells): number => (cells.length > 1 ? at : at + head.length);
  const [header] = headers.sort((one, other) => rankOf(one) - rankOf(other));
  if (header === undefined) return undefined;
  const { cells: names, layout, separator, titles } = header;
  const twice = Object.values(layout.columns).find((name) => layout.unusedColumns.includes(name ?? ""));
  if (twice !== undefined)
    throw dataError("format", `Line ${header.at} names two columns ${quoted(twice)}.`, "Rename one of them.");

  const warnings = titles > 0 ? [`The header is in line ${header.at}, so the text above it is ignored.`] : [];
  const warned = new Set<string>();
  const warnOnce = (at: number, what: string | undefined): void => {
    if (what === undefined || warned.has(what)) return;
    warned.add(what);
    warnings.push(`Line ${at} ${what}.`);
  };
  const toRow = (record: Cells | BadRow): ReadRow | [] => {
    if (Number(record.at) <= header.at) return [];
    if ("problem" in record) return record;
    const { at, cells } = record;
    if (widthOf(cells) === 0) return [];
    warnOnce(at, doubtAbout(cells, separator));
    if (cells.length < names.length || widthOf(cells) > names.length)
      return { at, problem: `it has ${counted(cells.length, "cell")}, but the header has ${names.length}` };
    if (names.some((name, column) => cells[column]?.trim() !== name))
      return rowOf(layout, at, (column) => cells[names.indexOf(column)]);
    warnOnce(at, "repeats the header, and all such lines are ignored");
    return [];
  };
  const split = recordSplitter(separator);
  return { ...layout, format: FORMATS[separator], warnings, read: (text) => split(text).flatMap(toRow) };
}
