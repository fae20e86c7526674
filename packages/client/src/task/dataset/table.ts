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

/** Returns the first row of the commonest width, for a table whose columns' names say nothing. */
export function likelyHeader(head: readonly string[]): readonly string[] {
  const groups = SEPARATORS.flatMap((separator) => [
    ...Map.groupBy(firstRecords(head, separator), ({ cells }) => cells.length),
  ]);
  const weightOf = ([width, rows]: [number, Cells[]]): number => (width > 1 ? rows.length : 0);
  return groups.sort((one, other) => weightOf(other) - weightOf(one))[0]?.[1][0]?.cells ?? [];
}

/** Finds the separator and the header in the first lines, `head`: the first row that names the columns of a layout. */
export function tableReader(
  head: readonly string[],
  choices: RoleChoices,
  isTsv: boolean,
): RowReader | undefined {
  const headers = (isTsv ? ["\t" as const, ...SEPARATORS] : SEPARATORS).flatMap((separator) =>
    firstRecords(head, separator).flatMap((record, titles) => {
      const layout = findLayout(record.cells, choices);
      return layout ? { ...record, separator, layout, titles } : [];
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
  let hasRepeated = false;
  const toRow = (record: Cells | BadRow): ReadRow | [] => {
    if (Number(record.at) <= header.at) return [];
    if ("problem" in record) return record;
    const { at, cells } = record;
    if (widthOf(cells) === 0) return [];
    if (cells.length < names.length || widthOf(cells) > names.length)
      return { at, problem: `it has ${counted(cells.length, "cell")}, but the header has ${names.length}` };
    if (names.some((name, column) => cells[column]?.trim() !== name))
      return rowOf(layout, at, (column) => cells[names.indexOf(column)]);
    if (!hasRepeated) warnings.push(`Rows that repeat the header, as in line ${at}, are ignored.`);
    hasRepeated = true;
    return [];
  };
  const split = recordSplitter(separator);
  return { ...layout, format: FORMATS[separator], warnings, read: (text) => split(text).flatMap(toRow) };
}
