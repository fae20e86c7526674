/** Reads text without columns: a row on each line, a label before each line's text, or prose. */
import { contentOf } from "../column-content.ts";
import { type DataRecord, isBlank, type LineReader } from "../fields.ts";
import { quoted } from "../problems.ts";

/** In characters. It is about 500 tokens, which any model reads at once. */
const PASSAGE_LENGTH = 2_000;
/** A short text gets shorter passages, so that some can be held out. */
const MIN_PASSAGES = 100;
/** The characters that a caller must show of a file that has more. */
export const PROSE_HEAD_LENGTH: number = PASSAGE_LENGTH * MIN_PASSAGES;
const MAX_PARAGRAPH_LINES = 40;
const SENTENCE_END = /[.!?。！？]["'”’)]?$/;
const FASTTEXT_LABEL = /(?:^|\s+)__label__(\S+)/g;
const TEXT = { columns: ["text"], roles: { text: "text" } } as const;

export const lineReader = (warnings: readonly string[] = []): LineReader => ({
  ...TEXT,
  format: "text, a row on each line",
  warnings,
  read: (text, at) =>
    text === undefined ? [] : [{ at, fields: { text }, ...(isBlank(text) && { isFiller: true }) }],
});

/** Whether lines belong together: empty lines divide them into paragraphs, or they are wrapped in mid-sentence. */
export function isProse(head: readonly string[]): boolean {
  const paragraphs = head
    .join("\n")
    .trim()
    .split(/\n\s*\n/)
    .map((text) => text.split("\n").length);
  const joined = paragraphs.filter((lines) => lines > 1 && lines <= MAX_PARAGRAPH_LINES);
  if (joined.length >= Math.max(3, paragraphs.length / 4)) return true;
  const lines = head.map((line) => line.trimEnd()).filter(Boolean);
  const width = lines.map(({ length }) => length).sort((one, other) => one - other)[
    (lines.length * 0.95) | 0
  ];
  const wrapped = lines.filter((line) => line.length > 0.75 * (width ?? 0) && !SENTENCE_END.test(line));
  const dividedSentences = wrapped.filter((line) => /[.!?] |。/.test(line));
  return wrapped.length > 0.6 * lines.length && dividedSentences.length > lines.length / 10;
}

/** Joins whole paragraphs into passages. Only a paragraph that is far too long is cut, at the end of a line. */
export function proseReader(headLength: number): LineReader {
  const wanted = Math.min(PASSAGE_LENGTH, headLength / MIN_PASSAGES);
  let passage = "";
  let at = 0;
  return {
    ...TEXT,
    format: "prose, in passages of whole paragraphs",
    warnings: [],
    read(text, line): DataRecord[] {
      if (passage === "" && isBlank(text ?? "")) return [];
      if (passage === "") at = line;
      passage += `${text ?? ""}\n`;
      const limit = isBlank(text ?? "") ? wanted : PASSAGE_LENGTH * (SENTENCE_END.test(text ?? "") ? 1.5 : 2);
      if (text !== undefined && passage.length < limit) return [];
      const fields = { text: passage.trimEnd() };
      passage = "";
      return [{ at, fields }];
    },
  };
}

type Divide = (line: string) => { readonly label: unknown; readonly text: string } | undefined;

const divideFastText: Divide = (line) => {
  const labels = [...line.matchAll(FASTTEXT_LABEL)].map(([, label]) => label);
  const label = labels.length === 1 ? labels[0] : labels;
  return labels.length === 0 ? undefined : { label, text: line.replace(FASTTEXT_LABEL, "") };
};

/** On lines of megabytes, a regular expression runs out of stack. */
const MAX_LABELLED_LINE = 200_000;

const dividing =
  (pattern: RegExp): Divide =>
  (line) =>
    line.length > MAX_LABELLED_LINE ? undefined : (pattern.exec(line)?.groups as ReturnType<Divide>);

/** A plain word before a space would match how most sentences begin, and "Name:" a transcript. */
const DIVIDERS: readonly Divide[] = [
  dividing(/^(?<label>\p{L}[\p{L}\d]*(?:[:_][\p{L}\d]+)+|[-+]?\d{1,2}) +(?<text>\S.*)$/su),
  dividing(/^(?<label>[^\s;|"][^;|]{0,39})[;|](?<text>.+)$/s),
  dividing(/^(?<text>.+)[;|@](?<label>[\p{L}\d_-]{1,40})\s*$/su),
];

/** Reads files in which every line has one of a few labels, as in `LOC:city Where is it?`, or returns undefined. */
export function labelledLineReader(head: readonly string[]): LineReader | undefined {
  const lines = head.filter((line) => !isBlank(line));
  const fits = (divide: Divide): boolean => {
    const parts = lines.flatMap((line) => divide(line) ?? []);
    if (parts.length < lines.length) return false;
    if (divide === divideFastText) return true;
    const { content, distinct } = contentOf(parts.map(({ label }) => label));
    // A header would be the only line with its label.
    const hasHeader =
      parts.filter(({ label }) => label === parts[0]?.label).length === 1 && distinct.size < 20;
    return (
      content === "category" && !hasHeader && contentOf(parts.map(({ text }) => text)).content === "words"
    );
  };
  const divide = [divideFastText, ...DIVIDERS].find(fits);
  if (divide === undefined) return undefined;
  return {
    format: "a label and a text on each line",
    columns: ["label", "text"],
    roles: { text: "text", label: "label" },
    warnings:
      divide === divideFastText
        ? []
        : [
            `A part of each line repeats, such as ${quoted(String(divide(lines[0] ?? "")?.label))}, so it is taken for a label.`,
          ],
    read(line, at) {
      if (line === undefined) return [];
      if (isBlank(line)) return [{ at, fields: { label: "", text: "" }, isFiller: true }];
      const parts = divide(line);
      return [
        parts ? { at, fields: { label: parts.label, text: parts.text } } : { at, problem: "it has no label" },
      ];
    },
  };
}

/** Reads files that give each row's cells a line each, such as a text and then its label, or returns undefined. */
export function stackedReader(head: readonly string[]): LineReader | undefined {
  const lines = head.filter((line) => !isBlank(line));
  const width = [2, 3, 4, 5].find((period) => {
    const contents = Array.from({ length: period }, (_, phase) =>
      contentOf(lines.filter((_, at) => at % period === phase)),
    );
    const labels = contents.filter(
      ({ content, distinct, length }) => content === "category" && distinct.size <= 20 && length < 20,
    );
    return (
      lines.length >= 10 * period &&
      labels.length > 0 &&
      contents.some(({ content, length }) => content === "words" && length > 20)
    );
  });
  if (width === undefined) return undefined;
  const columns = Array.from({ length: width }, (_, at) => String(at + 1));
  let cells: string[] = [];
  let at = 0;
  return {
    format: `text, with ${width} lines for each row`,
    columns,
    isPositional: true,
    warnings: [`A short line recurs every ${width} lines, so those are taken for one row and its label.`],
    read(text, line) {
      if (text === undefined)
        return cells.length > 0 ? [{ at, problem: `it has fewer than ${width} lines` }] : [];
      if (isBlank(text)) return [];
      if (cells.push(text) === 1) at = line;
      if (cells.length < width) return [];
      const fields = Object.fromEntries(columns.map((name, column) => [name, cells[column]]));
      cells = [];
      return [{ at, fields }];
    },
  };
}

/** Whether each line is a word with a tag such as `B-PER` or `O`, as in the CoNLL format. */
export function hasTaggedWords(head: readonly string[]): boolean {
  const lines = head.filter((line) => !isBlank(line));
  const tagged = lines.filter((line) => /\S[\s,](O|[BIES]-[\w-]+)\s*$/.test(line));
  return (
    tagged.length > 0.8 * lines.length &&
    tagged.some((line) => /[\s,]O\s*$/.test(line)) &&
    tagged.some((line) => /[\s,]B-/.test(line))
  );
}
