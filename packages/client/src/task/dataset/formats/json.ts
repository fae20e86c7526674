/** Reads JSONL, and JSON documents that hold a list of records. Only one record at a time is parsed. */
import {
  type DataRecord,
  type Fields,
  fieldOf,
  isBlank,
  type LineReader,
  numberAsWritten,
  type Records,
} from "../fields.ts";
import { type BadRow, dataError, quoted } from "../problems.ts";
import { foldName } from "../roles.ts";
import { splitNamed } from "../splits.ts";
import { MAX_ROW_LENGTH } from "./lines.ts";

const MAX_KEYS = 500;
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

/** Adds each record's new keys to `columns`. */
function recordParser(columns: string[]): (text: string, at: number, more?: Fields) => DataRecord | BadRow {
  const keys = new Set<string>();
  return (text, at, more) => {
    const record = parseRecord(text);
    if (record === undefined) return { at, problem: `it is not a JSON object: ${quoted(text)}` };
    const fields = more ? { ...more, ...record } : record;
    for (const key of Object.keys(fields)) {
      if (keys.has(key) || keys.size >= MAX_KEYS) continue;
      keys.add(key);
      if (!columns.map(foldName).includes(foldName(key))) columns.push(key);
    }
    return { at, fields };
  };
}

export function jsonLinesReader(): LineReader {
  const columns: string[] = [];
  const parse = recordParser(columns);
  return {
    format: "JSONL",
    columns,
    warnings: [],
    read: (text, line) => (text === undefined || isBlank(text) ? [] : [parse(text, line)]),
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
    const isCollecting = (): boolean => open.length >= depth && (depth === 0 || open[depth - 1] === "[");
    for (let at = 0; at < piece.length; at++) {
      const character = piece[at] as string;
      if (isInString) {
        if (isEscaped) isEscaped = false;
        else if (character === "\\") isEscaped = true;
        else if (character === '"') isInString = false;
        if (isInString && open.length < depth && lastString.length < 100) lastString += character;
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

/** Reads an array, the arrays in an outer object, or a sequence of indented objects. `start` is the text's beginning. */
export function jsonDocumentOf(start: string, pieces: AsyncIterable<string>): Records {
  const isArray = /^\s*\[/.test(start);
  const isSequence = !isArray && elementSplitter(0)(start.slice(0, MAX_ROW_LENGTH)).length > 1;
  const split = elementSplitter(isSequence ? 0 : isArray ? 1 : 2);
  const columns: string[] = [];
  const warnings: string[] = [];
  const parse = recordParser(columns);
  const ignored = new Set<string>();
  let listName: string | undefined;
  let count = 0;
  const toRecord = ({ text, key }: Element): DataRecord | BadRow | [] => {
    if (isArray || isSequence) return parse(text, ++count);
    if (splitNamed(key)) return parse(text, ++count, { split: key });
    if (parseRecord(text)) listName ??= key;
    if (key === listName) return parse(text, ++count);
    if (!ignored.has(key) && ignored.size < 5) {
      ignored.add(key);
      warnings.push(`The list ${quoted(key)} is ignored.`);
    }
    return [];
  };
  async function* batches(): AsyncGenerator<(DataRecord | BadRow)[]> {
    for await (const piece of pieces) yield split(piece).flatMap(toRecord);
    yield split(undefined).flatMap(toRecord);
    if (columns.length === 0)
      throw dataError(
        "format",
        "The JSON has no list of objects.",
        'Give each row an object, as in [{"text": "Hello", "label": "greeting"}].',
      );
  }
  return { format: "JSON", columns, unit: "row", warnings, batches: batches() };
}
