/** Turns a record's fields into the row that a recipe reads, or says what is wrong with them. */
import { cellText, type Fields, faultIn, fieldOf, isEmpty, isNested, valueAt } from "./fields.ts";
import { type BadRow, quoted } from "./problems.ts";
import type { Columns, InputSpec, Role } from "./roles.ts";
import { columnsIn, fillTemplate, isTemplate } from "./template.ts";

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

/** What a model is given: a text, or a conversation that ends with the user's turn. */
export type ModelInput = { readonly text: string } | { readonly messages: readonly Turn[] };

export type RowProblem = Omit<BadRow, "at">;

const MAX_LABEL_LENGTH = 256;
const SPEAKERS = new Map<string, Turn["role"]>([
  ...["system", "developer"].map((name) => [name, "system"] as const),
  ...["user", "human"].map((name) => [name, "user"] as const),
  ...["assistant", "gpt", "model", "bot"].map((name) => [name, "assistant"] as const),
]);
const TOOL_SPEAKER = /^(tool|function|observation|ipython)/i;

/** Not an `Error`, because a million bad rows would spend their time on stack traces. */
class Problem {
  readonly facts: RowProblem;
  constructor(problem: string, more?: Omit<RowProblem, "problem">) {
    this.facts = { problem, ...more };
  }
}

function catching<Result>(build: () => Result): Result | RowProblem {
  try {
    return build();
  } catch (error) {
    if (error instanceof Problem) return error.facts;
    throw error;
  }
}

function textOf(value: unknown, what: string): string {
  if (isEmpty(value)) throw new Problem(`${what} is ${value === undefined ? "missing" : "empty"}`);
  if (isNested(value))
    throw new Problem(`${what} is a list or an object, not text`, {
      advice: "To give each item a line, put the column's name in braces, as in {text}",
    });
  const text = cellText(value);
  if (!text.isWellFormed() || text.includes("\0")) throw new Problem(`${what} has an invalid character`);
  return text;
}

/** In a template, each item of a list or an object gets a line. So does each position of parallel lists. */
function spelledOut(value: unknown): string {
  if (value instanceof Uint8Array) throw new Problem("a column of the template is not text");
  if (!isNested(value)) return cellText(value);
  const line = (item: unknown): string =>
    isNested(item) ? Object.values(item).map(cellText).join(": ") : cellText(item);
  if (Array.isArray(value)) return value.map(line).join("\n");
  const lists: unknown[] = Object.values(value);
  const [first] = lists;
  if (Array.isArray(first) && lists.every((list) => Array.isArray(list) && list.length === first.length))
    return first.map((_, at) => line(lists.map((list) => (list as unknown[])[at]))).join("\n");
  return Object.entries(value)
    .flatMap(([key, item]) => (isEmpty(item) ? [] : `${key}: ${cellText(item)}`))
    .join("\n");
}

function soundValueAt(fields: Fields, column: string, what: string): unknown {
  const value = valueAt(fields, column);
  const fault = faultIn(value);
  if (fault) throw new Problem(`${what} ${fault.problem}`, fault.advice ? { advice: fault.advice } : {});
  return value;
}

function roleValue(columns: Columns, fields: Fields, role: Role): unknown {
  const column = columns[role];
  if (column === undefined) return undefined;
  if (!isTemplate(column) || Object.hasOwn(fields, column))
    return soundValueAt(fields, column, `the ${role}`);
  if (columnsIn(column).every((name) => isEmpty(valueAt(fields, name)))) return "";
  return fillTemplate(column, (name) =>
    spelledOut(soundValueAt(fields, name, `a part of the ${role}`)),
  ).trim();
}

function partOf(part: unknown, what: string): string {
  const type = cellText(fieldOf(part, "type"));
  if (TOOL_SPEAKER.test(type)) throw new Problem(`${what} calls a tool`, { unsupported: "tool-calls" });
  const text = fieldOf(part, "text") ?? (type === "text" ? fieldOf(part, "value", "content") : undefined);
  if (text === undefined && type !== "")
    throw new Problem(`${what} has a part of the type ${quoted(type)}, not text`);
  return textOf(text ?? part, `a part of ${what}`);
}

function turnOf(message: unknown, index: number): Turn | [] {
  const what = `message ${index + 1}`;
  const speaker = textOf(fieldOf(message, "role", "from"), `the role of ${what}`);
  const { tool_calls: calls, function_call: call, weight } = message as Record<string, unknown>;
  if (call || (Array.isArray(calls) && calls.length > 0) || TOOL_SPEAKER.test(speaker))
    throw new Problem(`${what} calls a tool, or is a tool's reply`, { unsupported: "tool-calls" });
  const role = SPEAKERS.get(speaker.trim().toLowerCase());
  if (role === undefined) throw new Problem(`${what} has the unsupported role ${quoted(speaker)}`);
  if (weight === 0 && role === "assistant")
    throw new Problem(`${what} has weight 0, but all answers are trained on`);
  const given = fieldOf(message, "content", "value", "parts");
  if (role === "system" && isEmpty(given)) return [];
  const content = Array.isArray(given) ? given.map((part) => partOf(part, what)).join("") : given;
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

const isMessage = (value: unknown): boolean => fieldOf(value, "role", "from") !== undefined;

function saidBy(role: Turn["role"], source: Role, value: unknown, more = ""): Turn[] {
  const list = [value].flat();
  if (list.some(isMessage)) return turnsOf(list);
  return [{ role, content: textOf(list.length === 1 ? list[0] : value, `the ${source}`) + more }];
}

/** Returns the turns before the answer's column, or the whole conversation if one column has it. */
function openingOf(columns: Columns, fields: Fields): Turn[] {
  const field = (role: Role): unknown => roleValue(columns, fields, role);
  const context = isEmpty(field("context")) ? "" : `\n\n${textOf(field("context"), "the context")}`;
  return [
    ...(isEmpty(field("system")) ? [] : saidBy("system", "system", field("system"))),
    ...(columns.messages === undefined
      ? saidBy("user", "prompt", field("prompt"), context)
      : turnsOf(field("messages"))),
  ];
}

function requireAlternation(turns: Turn[]): Turn[] {
  // Many chat templates fail on any other order, and only once the run is paid for.
  const dialogue = turns.slice(turns[0]?.role === "system" ? 1 : 0);
  if (
    dialogue.length === 0 ||
    dialogue.some(({ role }, at) => role !== (at % 2 === 0 ? "user" : "assistant"))
  )
    throw new Problem("user and assistant must take turns, beginning with the user");
  return turns;
}

function conversationOf(columns: Columns, fields: Fields): Turn[] {
  const turns = openingOf(columns, fields);
  if (columns.messages === undefined)
    turns.push(...saidBy("assistant", "answer", roleValue(columns, fields, "answer")));
  if (turns.at(-1)?.role !== "assistant") throw new Problem("it does not end with the assistant's answer");
  return requireAlternation(turns);
}

function labelIn(columns: Columns, fields: Fields, combinesLabels: boolean): string {
  const value = roleValue(columns, fields, "label");
  const labels = Array.isArray(value) ? value : [value];
  if (labels.length > 1 && !combinesLabels)
    throw new Problem(`it has ${labels.length} labels`, { unsupported: "several-labels" });
  const names = (labels.length > 0 ? labels : [""]).map((label) =>
    textOf(label, "the label").trim().normalize(),
  );
  const label = names.sort().join(",");
  if (label.length > MAX_LABEL_LENGTH)
    throw new Problem(`the label has more than ${MAX_LABEL_LENGTH} characters`);
  return label;
}

function plainTextOf({ kind, columns }: InputSpec, fields: Fields): string {
  const text = textOf(roleValue(columns, fields, "text"), "the text");
  return kind === "text" ? text : text.trim();
}

export const labelOf = (
  { columns }: InputSpec,
  fields: Fields,
  combinesLabels = false,
): string | RowProblem => catching(() => labelIn(columns, fields, combinesLabels));

/** Space around a classifier's text and label is removed, and a label's accents are composed; nothing else changes. */
export const rowOf = (spec: InputSpec, fields: Fields, combinesLabels = false): TextRow | RowProblem =>
  catching(() => {
    if (spec.kind === "chat") return { messages: conversationOf(spec.columns, fields) };
    const text = plainTextOf(spec, fields);
    return spec.kind === "text" ? { text } : { text, label: labelIn(spec.columns, fields, combinesLabels) };
  });

/** Builds a model's input exactly as `rowOf` did in training. The record needs no label or answer, and a last answer is left out. */
export const inputOf = (spec: InputSpec, fields: Fields): ModelInput | RowProblem =>
  catching(() => {
    if (spec.kind !== "chat") return { text: plainTextOf(spec, fields) };
    const turns = openingOf(spec.columns, fields);
    return { messages: requireAlternation(turns.at(-1)?.role === "assistant" ? turns.slice(0, -1) : turns) };
  });
