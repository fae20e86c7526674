/** Turns a record's fields into the row that a recipe reads, or says what is wrong with them. */
import { type BadRow, quoted } from "./problems.ts";
import { foldName, type Layout, type Role } from "./roles.ts";

export interface Turn {
  readonly role: "system" | "user" | "assistant";
  readonly content: string;
}

export type TextRow =
  | { readonly messages: readonly Turn[] }
  | { readonly text: string }
  | { readonly text: string; readonly label: string };

/** `offset` and `size` locate the image's file in `images.bin`. */
export type Row =
  | TextRow
  | {
      readonly image: string;
      readonly label: string;
      readonly offset: number;
      readonly size: number;
      readonly hash: number;
    };

export type ReadRow = BadRow | { readonly at: number; readonly row: TextRow };

/** Reads one format of text file. `read` gets all of its lines in order, and then `undefined`. */
export interface RowReader extends Layout {
  readonly format: string;
  /** What the reader has passed over, or doubts. */
  readonly warnings: readonly string[];
  read(text: string | undefined, line: number): ReadRow[];
}

const MAX_LABEL_LENGTH = 256;
const SPEAKERS = new Map<string, Turn["role"]>([
  ...["system", "developer"].map((name) => [name, "system"] as const),
  ...["user", "human"].map((name) => [name, "user"] as const),
  ...["assistant", "gpt", "model", "bot"].map((name) => [name, "assistant"] as const),
]);

/** Not an `Error`, because a million bad rows would spend their time on stack traces. */
class Problem {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

export const isBlank = (text: string): boolean => !/\S/.test(text);
const isEmpty = (value: unknown): boolean =>
  value === undefined || value === null || (typeof value === "string" && isBlank(value));

/** Returns the first of these fields that an object has, in any letter case. */
export function fieldOf(record: unknown, ...names: string[]): unknown {
  if (typeof record !== "object" || record === null) return undefined;
  const key =
    names.find((name) => Object.hasOwn(record, name)) ??
    Object.keys(record).find((own) => names.map(foldName).includes(foldName(own)));
  return key === undefined ? undefined : Reflect.get(record, key);
}

function textOf(value: unknown, what: string): string {
  if (isEmpty(value)) throw new Problem(`${what} is ${value === undefined ? "missing" : "empty"}`);
  if (typeof value === "object") throw new Problem(`${what} is a list or an object, not text`);
  const text = String(value);
  if (!text.isWellFormed() || text.includes("\0")) throw new Problem(`${what} has an invalid character`);
  return text;
}

function turnOf(message: unknown, index: number): Turn | [] {
  const what = `message ${index + 1}`;
  const speaker = textOf(fieldOf(message, "role", "from"), `the role of ${what}`);
  const role = SPEAKERS.get(speaker.trim().toLowerCase());
  if (role === undefined) throw new Problem(`${what} has the unsupported role ${quoted(speaker)}`);
  const { tool_calls: calls, function_call: call, weight } = message as Record<string, unknown>;
  if (call || (Array.isArray(calls) && calls.length > 0))
    throw new Problem(`${what} calls a tool, which is not supported`);
  if (weight === 0 && role === "assistant")
    throw new Problem(`${what} has weight 0, but all answers are trained on`);
  const given = fieldOf(message, "content", "value", "parts");
  if (role === "system" && isEmpty(given)) return [];
  const content = Array.isArray(given)
    ? given.map((part) => textOf(fieldOf(part, "text") ?? part, `a part of ${what}`)).join("")
    : given;
  return { role, content: textOf(content, `the content of ${what}`) };
}

/** A table's cell holds the list as JSON. */
function turnsOf(value: unknown): Turn[] {
  let list = value;
  try {
    if (typeof value === "string") list = JSON.parse(value);
  } catch {
    throw new Problem("the messages are not valid JSON");
  }
  if (!Array.isArray(list)) throw new Problem("it has no list of messages");
  return list.flatMap(turnOf);
}

function conversationOf({ columns }: Layout, field: (role: Role) => unknown): Turn[] {
  const said = (role: Turn["role"], source: Role, more = ""): Turn[] =>
    Array.isArray(field(source))
      ? turnsOf(field(source))
      : [{ role, content: textOf(field(source), `the ${source}`) + more }];
  const context = isEmpty(field("context")) ? "" : `\n\n${textOf(field("context"), "the context")}`;
  const turns = [
    ...(isEmpty(field("system")) ? [] : said("system", "system")),
    ...(columns.messages === undefined
      ? [...said("user", "prompt", context), ...said("assistant", "answer")]
      : turnsOf(field("messages"))),
  ];
  if (turns.at(-1)?.role !== "assistant") throw new Problem("it does not end with the assistant's answer");
  // Many chat templates fail on any other order, and only once the run is paid for.
  const dialogue = turns.slice(turns[0]?.role === "system" ? 1 : 0);
  if (dialogue.some(({ role }, at) => role !== (at % 2 === 0 ? "user" : "assistant")))
    throw new Problem("user and assistant must take turns, beginning with the user");
  return turns;
}

/** `cell` returns the value in a column. Space around a classifier's text and label is removed; nothing else changes. */
export function rowOf(layout: Layout, line: number, cell: (column: string) => unknown): ReadRow {
  const field = (role: Role): unknown => {
    const column = layout.columns[role];
    return column === undefined ? undefined : cell(column);
  };
  try {
    if (layout.kind === "chat") return { at: line, row: { messages: conversationOf(layout, field) } };
    const text = textOf(field("text"), "the text");
    if (layout.kind === "text") return { at: line, row: { text } };
    const label = textOf(field("label"), "the label").trim();
    if (label.length > MAX_LABEL_LENGTH)
      throw new Problem(`the label has more than ${MAX_LABEL_LENGTH} characters`);
    return { at: line, row: { text: text.trim(), label } };
  } catch (error) {
    if (error instanceof Problem) return { at: line, problem: error.text };
    throw error;
  }
}
