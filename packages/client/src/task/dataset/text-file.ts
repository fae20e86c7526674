/** Recognizes a text file's format by its name and its first lines, and reads its rows. */
import { jsonLinesReader, parseRecord } from "./json-lines.ts";
import { type Bytes, linesOf, MAX_ROW_LENGTH } from "./lines.ts";
import { dataError } from "./problems.ts";
import { type Layout, type RoleChoices, unknownRolesError } from "./roles.ts";
import { isBlank, type ReadRow, type RowReader, rowOf } from "./rows.ts";

const HEAD_LINES = 200;
const PLAIN_TEXT: Layout = { kind: "text", columns: { text: "text" }, unusedColumns: [] };

export interface DataFile {
  readonly name: string;
  readonly content: Bytes;
}

async function readerFor(name: string, head: readonly string[], choices: RoleChoices): Promise<RowReader> {
  const filled = head.filter((text) => !isBlank(text));
  if (filled.length === 0) throw dataError("too-few-rows", "The file is empty.", "Check its path.");
  if (/\.(jsonl?|ndjson)$/i.test(name) || parseRecord(filled[0] ?? "")) return jsonLinesReader(head, choices);
  const { hasColumns, isTabSeparated, likelyHeader, tableReader } = await import("./table.ts");
  const isTable =
    /\.(csv|tsv|tab|psv)$/i.test(name) ||
    isTabSeparated(head) ||
    Object.values(choices.columns ?? {}).some(Boolean) ||
    choices.kinds?.includes("text") === false;
  // Excel saves tables as .txt too, but prose may list such words as "question, answer" anywhere.
  const table = tableReader(
    isTable || hasColumns(head) ? head : head.slice(0, head.indexOf(filled[0] ?? "") + 1),
    choices,
    /\.(tsv|tab|txt)$/i.test(name),
  );
  if (table !== undefined && (isTable || table.kind !== "text")) return table;
  if (isTable) throw unknownRolesError(likelyHeader(head), choices);
  return {
    ...PLAIN_TEXT,
    columns: {},
    format: "text, a row on each line",
    warnings: hasColumns(head)
      ? ["Each whole line is trained on. If this is a table, give it the extension .csv."]
      : [],
    read: (text, line) => (text === undefined || isBlank(text) ? [] : [rowOf(PLAIN_TEXT, line, () => text)]),
  };
}

/** Passes the file's rows to `take`, in batches. */
export async function readTextFile(
  { name, content }: DataFile,
  choices: RoleChoices & { readonly encoding?: string | undefined },
  take: (rows: readonly ReadRow[]) => Promise<void>,
): Promise<Omit<RowReader, "read">> {
  let reader: RowReader | undefined;
  let waiting: string[] = [];
  let line = 0;
  const flush = async (): Promise<RowReader> => {
    reader ??= await readerFor(name, waiting.slice(0, HEAD_LINES), choices);
    const { read } = reader;
    await take(waiting.splice(0).flatMap((text) => read(text, ++line)));
    return reader;
  };
  for await (const lines of linesOf(content, choices.encoding)) {
    waiting = waiting.concat(lines);
    if (reader || waiting.length >= HEAD_LINES || waiting.join("").length > MAX_ROW_LENGTH) await flush();
  }
  const { read, ...facts } = await flush();
  await take(read(undefined, line));
  return facts;
}
