/** Reads JSONL, and JSON documents that hold a list of records. Only one record at a time is parsed. */
import { contentOf } from "../column-content.ts";
import {
  type DataRecord,
  type Fields,
  fieldOf,
  isBlank,
  isNested,
  type LineReader,
  numberAsWritten,
  type Records,
  valueAt,
} from "../fields.ts";
import { type BadRow, dataError, quoted } from "../problems.ts";
import { findLayout, foldName } from "../roles.ts";
import { splitOfPath } from "../splits.ts";
import { MAX_ROW_LENGTH } from "./lines.ts";

const MAX_KEYS = 500;
const MAX_KEY_LENGTH = 2_000;
/** Matches wherever a number might be spelled differently by JavaScript. */
const UNUSUAL_NUMBER = /:\s*(-?\d+[.eE]|-?\d{16}|-0)/;

/** Returns undefined unless the text is an object or a bare list of messages. */
export function parseRecord(text: string): Fields | undefined {
  try {
    const value: unknown = JSON.parse(text);
    if (Array.isArray(value)) return fieldOf(value[0], "role", "from") ? { messages: value } : undefined;
    if (typeof value !== "object" || value === null) return undefined;
    if (!Object.values(value).some((field) => typeof field === "number") || !UNUSUAL_NUMBER.test(text))
      return value as Fields;
    const written = JSON.parse(text, (_, field: unknown, context?: { source?: string }) =>
      typeof field === "number" && context?.source ? numberAsWritten(context.source) : field,
    );
    return Object.fromEntries(
      Object.entries(value).map(([key, field]) => [key, typeof field === "number" ? written[key] : field]),
    );
  } catch {
    return undefined;
  }
}

/** Returns a function that adds a record's new keys to `columns`. */
function columnCollector(columns: string[]): (fields: Fields, at: number) => DataRecord {
  const keys = new Set<string>();
  return (fields, at) => {
    for (const key of Object.keys(fields)) {
      if (keys.has(key) || keys.size >= MAX_KEYS) continue;
      keys.add(key);
      if (!columns.map(foldName).includes(foldName(key))) columns.push(key);
    }
    return { at, fields };
  };
}

const badRecord = (text: string, at: number): BadRow => ({
  at,
  problem: `it is not a JSON object: ${quoted(text)}`,
});

export function jsonLinesReader(): LineReader {
  const columns: string[] = [];
  const collect = columnCollector(columns);
  return {
    format: "JSONL",
    columns,
    warnings: [],
    read(text, line) {
      if (text === undefined) return [];
      if (isBlank(text)) return [{ at: line, fields: {}, isFiller: true }];
      const fields = parseRecord(text);
      return [fields ? collect(fields, line) : badRecord(text, line)];
    },
  };
}

interface Element {
  readonly text: string;
  /** The last key of the document's outer object. */
  readonly key: string;
}

/**
 * Returns a function that takes a document's text in pieces, and gives the values inside `depth` pairs of brackets. It only
 * follows brackets and strings; `JSON.parse` judges each value. `undefined` ends the document.
 */
function elementSplitter(depth: number): (piece: string | undefined) => Element[] {
  const open: string[] = [];
  let [isInString, isEscaped] = [false, false];
  let [value, key, lastString] = ["", "", ""];
  return (piece) => {
    if (piece === undefined) {
      if (open.length > 0 || isInString)
        throw dataError("format", "The JSON is cut short.", "Download or export the file again.");
      return isBlank(value) ? [] : [{ text: value, key }];
    }
    const elements: Element[] = [];
    let start = 0;
    const finish = (end: number): void => {
      const text = value + piece.slice(start, end);
      if (!isBlank(text)) elements.push({ text, key });
      value = "";
    };
    const isCollecting = (): boolean => open.length >= depth && (depth < 2 || open[depth - 1] === "[");
    for (let at = 0; at < piece.length; at++) {
      const character = piece[at] as string;
      if (isInString) {
        if (isEscaped) isEscaped = false;
        else if (character === "\\") isEscaped = true;
        else if (character === '"') isInString = false;
        if (isInString && open.length < depth && lastString.length < MAX_KEY_LENGTH) lastString += character;
      } else if (character === '"') [isInString, lastString] = [true, ""];
      else if (character === ":" && open.length < depth) key = lastString;
      else if (character === "[" || character === "{") {
        if (open.push(character) === depth) start = at + 1;
      } else if (character === "," || character === "]" || character === "}") {
        if (open.length === depth && isCollecting()) {
          finish(at);
          start = at + 1;
        }
        if (character === "," || open.pop() === undefined || depth > 0 || open.length > 0) continue;
        finish(at + 1);
        start = at + 1;
      }
    }
    if (isCollecting()) value += piece.slice(start);
    if (value.length > MAX_ROW_LENGTH)
      throw dataError(
        "format",
        `A record in the JSON has more than ${MAX_ROW_LENGTH.toLocaleString("en")} characters.`,
        "Check that its brackets and quotation marks are closed.",
      );
    return elements;
  };
}

/** A list such as `["Hello", "greeting"]` is a row of a table without a header. */
function parseTuple(text: string): Fields | undefined {
  const { cells } = parseRecord(`{"cells":${text}}`) ?? {};
  return Array.isArray(cells) ? Object.fromEntries(cells.map((cell, at) => [at + 1, cell])) : undefined;
}

/** SQuAD's layout nests questions in paragraphs, and those in articles. Further answers are other annotators' wordings. */
function questionsIn(article: Fields): Fields[] | undefined {
  const { paragraphs } = article;
  if (!Array.isArray(paragraphs) || !paragraphs.every((one) => Array.isArray(one?.qas))) return undefined;
  return paragraphs.flatMap(({ context, qas }) =>
    (qas as unknown[]).map((one) => ({
      id: fieldOf(one, "id"),
      title: article.title,
      context,
      question: fieldOf(one, "question"),
      answer: valueAt(one, "answers.0.text"),
    })),
  );
}

const ENTRY = /^\s*("(?:[^"\\]|\\.)*")\s*:(.*)$/s;

const noObjectsError = (): Error =>
  dataError(
    "format",
    "The JSON has no list of objects.",
    'Give each row an object, as in [{"text": "Hello", "label": "greeting"}].',
  );

const columnsError = (): Error =>
  dataError(
    "format",
    "The JSON has a whole column under each key, as pandas writes it by default.",
    'Give each row an object. In pandas: to_json(path, orient="records")',
  );

/** Where the rows are: in an array, one after another, under their ids, in an outer object's arrays, or under their labels. */
function shapeOf(start: string): "array" | "sequence" | "map" | "lists" | "labels" {
  if (/^\s*\[/.test(start)) return "array";
  const elementsAt = (depth: number): Element[] => elementSplitter(depth)(start.slice(0, MAX_ROW_LENGTH));
  if (elementsAt(0).length > 1) return "sequence";
  // pandas numbers the rows within each column.
  if (/^\s*\{\s*"[^"\n]*"\s*:\s*\{\s*"\d+"\s*:\s*[^\s{]/.test(start)) throw columnsError();
  const entries = elementsAt(1).slice(0, 10);
  const isMap = entries.every(({ text }) => isNested(parseRecord(ENTRY.exec(text)?.[2] ?? "")));
  if (entries.length > 2 && isMap) return "map";
  const items = elementsAt(2);
  return items.length > 0 && items.every(({ text }) => !/^\s*[[{]/.test(text)) ? "labels" : "lists";
}

/** Reads `{"greeting": ["Hello", "Hi"], "thanks": ["Cheers"]}`. */
function textsUnderLabels(pieces: AsyncIterable<string>): Records {
  const split = elementSplitter(2);
  const lists = new Map<string, { length: number; readonly head: unknown[] }>();
  let count = 0;
  const toRecord = ({ text, key }: Element): DataRecord | BadRow => {
    const fields = parseRecord(`{"label":"${key}","text":${text}}`);
    const list = lists.get(key) ?? { length: 0, head: [] };
    if (lists.size < MAX_KEYS) lists.set(key, list);
    if (list.length++ < 100) list.head.push(fields?.text);
    count++;
    return fields ? { at: count, fields } : { at: count, problem: `it is not valid JSON: ${quoted(text)}` };
  };
  async function* batches(): AsyncGenerator<(DataRecord | BadRow)[]> {
    for await (const piece of pieces) yield split(piece).map(toRecord);
    yield split(undefined).map(toRecord);
    // Lists of one length may be a table's columns, whose names or values then show it.
    const keys = [...lists.keys()];
    const areColumns =
      new Set([...lists.values()].map(({ length }) => length)).size === 1 &&
      (findLayout(keys, {}) || [...lists.values()].some(({ head }) => contentOf(head).content !== "words"));
    if (areColumns) throw columnsError();
    if (keys.length < 2 || keys.every(splitOfPath)) throw noObjectsError();
  }
  return {
    format: "JSON with a list of texts under each label",
    columns: ["label", "text"],
    roles: { text: "text", label: "label" },
    unit: "row",
    warnings: [],
    batches: batches(),
  };
}

/** `start` is the text's beginning. */
export function jsonDocumentOf(start: string, pieces: AsyncIterable<string>): Records {
  const shape = shapeOf(start);
  if (shape === "labels") return textsUnderLabels(pieces);
  const split = elementSplitter({ sequence: 0, array: 1, map: 1, lists: 2 }[shape]);
  const columns: string[] = [];
  const warnings: string[] = [];
  const collect = columnCollector(columns);
  const ignored = new Set<string>();
  let listName: string | undefined;
  let count = 0;
  const toRecord = ({ text, key }: Element): (DataRecord | BadRow)[] => {
    const [, id, value = text] = (shape === "map" && ENTRY.exec(text)) || [];
    const fields = parseRecord(value) ?? parseTuple(value);
    const own = shape === "lists" ? splitOfPath(key) : undefined;
    if (shape === "lists" && own === undefined) {
      if (fields) listName ??= key;
      if (key !== listName) {
        if (!ignored.has(key) && ignored.size < 5) warnings.push(`The list ${quoted(key)} is ignored.`);
        if (ignored.size < 5) ignored.add(key);
        return [];
      }
    }
    if (fields === undefined) return [badRecord(text, ++count)];
    const more = { ...(id && { id: id.slice(1, -1) }), ...(own && { split: own }) };
    return (questionsIn(fields) ?? [fields]).map((record) => collect({ ...more, ...record }, ++count));
  };
  async function* batches(): AsyncGenerator<(DataRecord | BadRow)[]> {
    for await (const piece of pieces) yield split(piece).flatMap(toRecord);
    yield split(undefined).flatMap(toRecord);
    if (columns.length === 0) throw noObjectsError();
  }
  const isPositional = /^\s*(\{[^[{]*)?\[\s*\[\s*[^\s{]/.test(start);
  return { format: "JSON", columns, isPositional, unit: "row", warnings, batches: batches() };
}
