/** Recognizes a text file's format by its name and its first lines. */
import { candidatesAmong, contentOf } from "../column-content.ts";
import { isBlank, type LineReader, type ReadOptions, type Records } from "../fields.ts";
import { dataError, taggedWordsError } from "../problems.ts";
import { chosenColumnsOf, findLayout } from "../roles.ts";
import { jsonDocumentOf, jsonLinesReader, parseRecord } from "./json.ts";
import { LINE_END, linesOf, MAX_ROW_LENGTH, textFactsOf, textOf } from "./lines.ts";
import { refuseMarkup, refuseOtherBytes } from "./other-kinds.ts";
import { peek } from "./peek.ts";
import {
  hasTaggedWords,
  isProse,
  labelledLineReader,
  lineReader,
  PROSE_HEAD_LENGTH,
  proseReader,
  stackedReader,
} from "./plain-text.ts";
import type { Division } from "./table.ts";

const HEAD_LINES = 500;

/** Whether one column repeats a few values, and another has words. Sentences with a comma have no such column. */
function hasLabelsAndTexts({ rows, width }: Division): boolean {
  const contents = Array.from({ length: width }, (_, at) => contentOf(rows.map(({ cells }) => cells[at])));
  const { texts } = candidatesAmong(new Map(contents.map((content, at) => [String(at), content])));
  return texts.length > 0 && contents.some(({ content }) => content === "category");
}

async function readerFor(name: string, start: string, options: ReadOptions): Promise<LineReader> {
  const { format, kinds } = options;
  if (format === "lines") return lineReader();
  if (format === "prose") return proseReader(start.length);
  const lines = start.split("\n", HEAD_LINES + 1);
  // The last line of a long file's beginning may be incomplete.
  const head = start.length < PROSE_HEAD_LENGTH ? lines : lines.slice(0, Math.max(1, lines.length - 1));
  if (format === undefined && kinds === undefined && hasTaggedWords(head)) throw taggedWordsError();
  const table = await import("./table.ts");
  const divisions = table.divisionsOf(head, /\.(tsv|tab|txt)$/i.test(name));
  const likeliest = table.likeliestDivision(divisions);
  const hasColumns = table.hasColumns(likeliest);
  const isNamedTable = /\.(csv|tsv|tab|psv)$/i.test(name);
  const isTable = isNamedTable || table.isTabSeparated(divisions) || format !== undefined;
  const wantsTable = chosenColumnsOf(options).length > 0 || kinds?.includes("text") === false;
  // Excel saves tables as .txt too, but prose may list such words as "question, answer" anywhere.
  const header = table.namedHeaderOf(
    isTable || wantsTable || hasColumns
      ? divisions
      : divisions.map((one) => ({ ...one, rows: one.rows.slice(0, 1) })),
    options,
  );
  if (header && (isTable || wantsTable || findLayout(header.names, options)?.kind !== "text"))
    return table.tableReader(header, options);

  const wantsLabels = kinds?.includes("labelled-text") !== false;
  // Some writers never quote a text that has the separator in it.
  const isRagged = likeliest.width <= 2 && likeliest.rows.some(({ cells }) => cells.length > 2);
  const mayBeLines = head[0]?.includes("__label__") || isRagged || !hasColumns;
  const fitsChoices =
    wantsLabels && !format && chosenColumnsOf(options).every((own) => /^(text|label)$/.test(own));
  const labelled = fitsChoices && mayBeLines && labelledLineReader(head);
  if (labelled) return labelled;
  const stacked = wantsLabels && !isTable && !hasColumns && stackedReader(head);
  if (stacked) return stacked;
  const guessed = table.guessedHeaderOf(likeliest, options);
  if (
    isTable ||
    (hasColumns && (wantsTable || (wantsLabels && guessed.at === 0 && hasLabelsAndTexts(likeliest))))
  )
    return table.tableReader(
      isTable || wantsTable
        ? guessed
        : {
            ...guessed,
            warnings: ["A part of each line repeats, so the file is taken for a table with labels."],
          },
      options,
    );
  if (!wantsTable && (/\.(md|markdown|rst)$/i.test(name) || isProse(head))) return proseReader(start.length);
  return lineReader(
    hasColumns ? ["Each whole line is trained on. If this is a table, give it the extension .csv."] : [],
  );
}

/** `firstChunk` is the first of `chunks`. */
export async function openTextFile(
  name: string,
  firstChunk: Uint8Array,
  chunks: AsyncIterable<Uint8Array>,
  options: ReadOptions,
): Promise<Records> {
  refuseOtherBytes(firstChunk);
  const text = textFactsOf(firstChunk, options.encoding);
  const { head, all } = await peek(textOf(chunks, options.encoding), (pieces) => {
    const read = pieces.join("");
    return read.length > (read.split(LINE_END, 40).length < 40 ? MAX_ROW_LENGTH : PROSE_HEAD_LENGTH);
  });
  const start = head.join("").split(LINE_END).join("\n");
  if (isBlank(start)) throw dataError("too-few-rows", "The file is empty.", "Check its path.");
  if (!options.format) refuseMarkup(name, start);
  const [first = "", ...later] = start.trimStart().split("\n", 20);
  const isNamedJson = /\.(jsonl?|ndjson)$/i.test(name);
  const isJsonLines = parseRecord(first) && (later.some(parseRecord) || !/\.json$/i.test(name));
  const isDocument =
    /^\s*(\[\s*[{[]\s*["{]|\{\s*"[^"\n]*"\s*:)/.test(start) || (isNamedJson && /^\s*[[{]/.test(start));
  // One damaged line at the top does not make JSONL a document.
  const isDamaged = first.startsWith("{") && later.some((line) => line.startsWith("{") && parseRecord(line));
  if (!options.format && !isJsonLines && isDocument && !isDamaged)
    return { ...jsonDocumentOf(start, all), text };

  const isJson = !options.format && (isJsonLines || isNamedJson);
  const { read, ...facts } = isJson ? jsonLinesReader() : await readerFor(name, start, options);
  async function* batches(): AsyncGenerator<ReturnType<typeof read>> {
    let line = 0;
    for await (const lines of linesOf(all)) yield lines.flatMap(({ text, end }) => read(text, ++line, end));
    yield read(undefined, line);
  }
  return { ...facts, text, batches: batches() };
}
