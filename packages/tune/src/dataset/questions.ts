/**
 * Decides from a sample of the rows whether a column without a role could change their meaning. It changes no row: each
 * finding is a question, which the user answers by giving the column a role, or by ignoring it.
 */
import { type Message, msg, onCommandLine } from "@dekuper/protocol";
import { type ColumnContent, contentOf, isNumber } from "./column-content.ts";
import { cellText, type Fields, isEmpty, isNested, valueAt } from "./fields.ts";
import { hashOf } from "./hash.ts";
import { copyOf } from "./hold-out.ts";
import { REJECTED } from "./layout.ts";
import { flag, quoted, quotedList } from "./problems.ts";
import { type Columns, foldName, type InputSpec } from "./roles.ts";
import type { TextRow } from "./rows.ts";
import { templateWith } from "./template.ts";

/** The first rows are all taken, because rows with the same input are usually neighbours. */
const FIRST_ROWS = 500;
const MAX_SAMPLES = 2_000;
const MAX_COLUMNS = 100;
/** A column that is nearly always empty still gets this many values. */
const MIN_VALUES = 20;
const KEPT_LENGTH = 200;
/** What a prompt's boilerplate may add to a column that repeats the row. */
const BOILERPLATE_LENGTH = 400;
const YES = /^(true|1(\.0)?|yes)$/i;
const NO = /^(false|0(\.0)?|no|-1)$/i;
/** A few small values alone may as well be a topic or a difficulty. */
const NAMES_RATING = /label|score|rating|quality|reward|stars|helpful|correct|approved|accepted/;

type ColumnDoubt = "input" | "options" | "rating" | "label" | "preference-pairs";

export interface Question {
  /** A question without `columns` is about the rows, and `about` is then the kind of its finding. */
  readonly about:
    | ColumnDoubt
    | "no-labels"
    | "missing-labels"
    | "similar-labels"
    | "conflicting-labels"
    | "long-rows";
  readonly columns: readonly string[];
  readonly message: string;
  /** Training without an answer is certain to teach the wrong thing. */
  readonly isBlocking: boolean;
  /** The choice that settles it. The other answer is to ignore the columns, or else to allow the finding. */
  readonly remedy?: {
    readonly columns?: Columns;
    readonly where?: string;
    readonly mergesLabels?: true;
    readonly maxLength?: number;
    readonly model?: string;
  };
}

/** People keep texts in a spreadsheet to label them, and seldom to train a language model. */
export const NO_LABELS: Question = {
  about: "no-labels",
  columns: [],
  isBlocking: false,
  message: "The table has no labels or answers, so the model would only learn to continue its texts.",
};

interface Observation {
  readonly key: number;
  readonly output: string;
  readonly text: string;
  /** The row has this value already. */
  readonly isCopy: boolean;
  /** The place of the row's answer, if the value is a list of options. */
  readonly choice: number;
}

const leavesOf = (value: unknown): string[] => {
  if (value instanceof Uint8Array) return ["binary data"];
  if (!isNested(value)) return [cellText(value).trim()];
  const { role: _, from: __, ...rest } = value as Fields;
  return Object.values(rest).flatMap(leavesOf);
};

function choiceIn(value: unknown, output: string): number {
  if (!isNested(value) || Object.keys(value).length < 2) return -1;
  const items = Object.entries(value);
  const named = items.findIndex(
    ([key, item]) => key === output || (!isNested(item) && cellText(item).trim() === output),
  );
  return named < 0 && Array.isArray(value) && /^[A-J]$/.test(output) ? output.charCodeAt(0) - 65 : named;
}

function sidesOf(row: TextRow): { input: string; output: string } {
  if ("text" in row) return { input: row.text, output: "label" in row ? row.label : "" };
  const texts = row.messages.map(({ content }) => content);
  return { output: texts.pop()?.trim() ?? "", input: texts.join("\n") };
}

const shareOf = <Item>(items: readonly Item[], test: (item: Item) => boolean): number =>
  items.filter(test).length / (items.length || 1);

/** Whether the column is what differs between rows that have the same input and different outputs. */
function tellsApart(seen: readonly Observation[]): boolean {
  const varies = (rows: readonly Observation[], field: "output" | "text"): boolean =>
    rows.some((row) => row[field] !== rows[0]?.[field]);
  const conflicts = [...Map.groupBy(seen, ({ key }) => key).values()].filter((rows) =>
    varies(rows, "output"),
  );
  return conflicts.length >= 3 && shareOf(conflicts, (rows) => varies(rows, "text")) >= 0.9;
}

/** Whether the column only spells the output in another way, as a label's number does. */
function restatesOutput(seen: readonly Observation[], { distinct }: ColumnContent): boolean {
  const pairs = new Set(seen.map(({ text, output }) => hashOf(`${text}\0${output}`)));
  return (
    distinct.size > 1 &&
    pairs.size === distinct.size &&
    pairs.size === new Set(seen.map(({ output }) => output)).size
  );
}

export class Sample {
  readonly #seen = new Map<string, Observation[]>();
  #texts: string[] = [];
  #rows = 0;
  #stride = 1;

  /** The beginnings of some rows from all over the data. */
  get texts(): readonly string[] {
    return this.#texts;
  }

  add(row: TextRow, key: number, fields: Fields, unused: readonly string[]): void {
    // Keys are hashes, so all rows with one input are taken together, and no pattern in the file's order matters.
    const isTaken = this.#rows++ < FIRST_ROWS || key % this.#stride === 0;
    if (isTaken) {
      const { input, output } = sidesOf(row);
      const text = input.slice(-KEPT_LENGTH) + ("label" in row ? "" : ` ${output.slice(0, KEPT_LENGTH)}`);
      if (this.#texts.push(copyOf(text)) > MAX_SAMPLES) this.#thin();
    }
    for (const column of unused.slice(0, MAX_COLUMNS)) {
      const seen = this.#seen.get(column) ?? [];
      if (!isTaken && seen.length >= MIN_VALUES) continue;
      const value =
        Object.hasOwn(fields, column) || column.includes(".") ? valueAt(fields, column) : undefined;
      const leaves = isEmpty(value) ? [] : leavesOf(value).filter(Boolean);
      if (leaves.length === 0) continue;
      const { input, output } = sidesOf(row);
      const text = leaves.join(" ");
      const isCopy =
        leaves.every((leaf) => input.includes(leaf) || leaf === output) ||
        ("messages" in row &&
          text.length < input.length + output.length + BOILERPLATE_LENGTH &&
          row.messages.every(({ content }) => text.includes(content.trim().split("\n", 1)[0] ?? "")));
      const [short, shortOutput] = [copyOf(text.slice(0, KEPT_LENGTH)), copyOf(output.slice(0, KEPT_LENGTH))];
      seen.push({ key, output: shortOutput, text: short, isCopy, choice: choiceIn(value, output) });
      this.#seen.set(column, seen);
    }
  }

  #thin(): void {
    this.#stride *= 2;
    const isKept = (_: unknown, at: number): boolean => at < FIRST_ROWS || at % 2 === 0;
    this.#texts = this.#texts.filter(isKept);
    for (const [column, seen] of this.#seen) this.#seen.set(column, seen.filter(isKept));
  }

  /** `isLabelGuessed`: the label's column was chosen by a name that other things have too. */
  questionsAbout(unused: readonly string[], spec: InputSpec, isLabelGuessed: boolean): Question[] {
    const outputs = new Set([...this.#seen.values()].flat().map(({ output }) => output));
    // Each option may have a column, which the answer then names.
    const lettered = unused.filter((name) => outputs.has(name));
    const areOptions = lettered.length > 1 && lettered.length === outputs.size && spec.kind === "chat";
    const findings = unused.flatMap((column) => {
      const seen = this.#seen.get(column) ?? [];
      const about =
        areOptions && lettered.includes(column) ? "options" : findingOf(column, seen, spec, isLabelGuessed);
      return about ? { about, column, seen } : [];
    });
    return [...Map.groupBy(findings, ({ about }) => about)].map(([about, found]) =>
      questionOf(
        about,
        found.map(({ column }) => column),
        found.map(({ seen }) => seen),
        spec,
      ),
    );
  }
}

const isVerdict = (values: ReadonlySet<string>): boolean =>
  values.size === 2 && [YES, NO].every((pattern) => [...values].some((value) => pattern.test(value)));

function findingOf(
  column: string,
  seen: readonly Observation[],
  { kind }: InputSpec,
  isLabelGuessed: boolean,
): ColumnDoubt | undefined {
  const facts = contentOf(seen.map(({ text }) => text));
  const { content, distinct, isNumeric, length } = facts;
  const isCopy = shareOf(seen, (one) => one.isCopy) >= 0.9;
  const isChoice =
    shareOf(seen, ({ choice }) => choice >= 0) >= 0.9 && new Set(seen.map(({ choice }) => choice)).size > 1;
  const isSpaced = shareOf(seen, ({ text }) => text.includes(" ")) > 0.5;
  const isPhrase = isSpaced && length > 15 && shareOf(seen, ({ text }) => /\d/.test(text)) < 0.9;
  if (isChoice && !isCopy && content !== "constant") return "options";
  if (content === "words" || (content === "code" && isSpaced && length > 32))
    return isCopy ? undefined : REJECTED.test(column) ? "preference-pairs" : "input";
  // One number may be an id, but a list of them is data, such as the operands of a sum.
  const isNumberList = isSpaced && shareOf(seen, ({ text }) => text.split(/\s+/).every(isNumber)) >= 0.9;
  if (kind === "chat" && content === "code" && isNumberList && !isCopy) return "input";
  const mayRate = kind === "chat" && (NAMES_RATING.test(foldName(column)) || tellsApart(seen));
  if (kind === "chat" && content === "number")
    return mayRate && shareOf(seen, ({ text }) => /^-?\d{1,2}\.\d*[1-9]/.test(text)) > 0.5
      ? "rating"
      : undefined;
  if (content === "constant") return kind === "chat" && isPhrase && !isCopy ? "input" : undefined;
  // Only a one-word answer is like a label. A column that follows longer ones may well rate them.
  const isLabelLike = kind !== "chat" || seen.every(({ output }) => !output.includes(" "));
  if (content !== "category" || kind === "text" || (isLabelLike && restatesOutput(seen, facts)))
    return undefined;
  if (mayRate && distinct.size <= (isNumeric ? 11 : 3) && !isPhrase) return "rating";
  if (tellsApart(seen) || (isPhrase && !isCopy)) return "input";
  return isLabelGuessed ? "label" : undefined;
}

function questionOf(
  about: ColumnDoubt,
  columns: readonly string[],
  observations: readonly (readonly Observation[])[],
  { columns: roles }: InputSpec,
): Question {
  const [first = "", ...others] = columns;
  const names = quotedList(columns, 6);
  const subject = (one: string, several: string): string =>
    others.length === 0 ? `The column ${names} ${one}` : `The columns ${names} ${several}`;
  const facts = { about, columns, isBlocking: false };
  if (about === "preference-pairs")
    return {
      ...facts,
      message: `${subject("has", "have")} the rejected answers of preference pairs, which are not trained on.`,
    };
  if (about === "label")
    return {
      ...facts,
      message: `The labels are taken from ${quoted(roles.label ?? "")}, but they could also be in ${names}.`,
      remedy: { columns: { label: first } },
    };
  if (about === "rating") {
    const verdict = columns.findIndex((name, at) => {
      const seen = observations[at] ?? [];
      return (
        isVerdict(new Set(seen.map(({ text }) => text))) && (foldName(name) === "label" || tellsApart(seen))
      );
    });
    const name = columns[verdict];
    if (name === undefined)
      return {
        ...facts,
        message: `${subject("may rate", "may rate")} the answers, but all of them are learned as good ones.`,
      };
    const good = observations[verdict]?.find(({ text }) => YES.test(text))?.text;
    return {
      about,
      columns: [name],
      isBlocking: true,
      message: `The column ${quoted(name)} marks some answers as bad, and the model would learn those too. Training on such feedback is not supported.`,
      remedy: { where: `${name}=${good}` },
    };
  }
  const role = roles.messages ? "system" : roles.prompt ? "prompt" : "text";
  const own = roles[role];
  const template = own ? templateWith(own, columns) : others.length > 0 ? templateWith(first, others) : first;
  const remedy = { columns: { [role]: template } };
  const example = quoted(observations[0]?.[0]?.text ?? "");
  return about === "options"
    ? {
        ...facts,
        isBlocking: true,
        remedy,
        message: `${subject("has", "have")} the options that each answer chooses from, but the model would not see them.`,
      }
    : {
        ...facts,
        remedy,
        message: `${subject("has", "have")} text that the model will not see, such as ${example}.`,
      };
}

function rowRemedyOf({
  about,
  remedy = {},
}: {
  about: Question["about"];
  remedy: Question["remedy"];
}): string {
  if (about === "no-labels")
    return "For a classifier, add a column of labels.\nTo train a language model: --recipe chat";
  if (remedy.where) return `To leave those rows out: ${flag("where", remedy.where)}`;
  if (remedy.mergesLabels) return "To merge the spellings of each label: --merge-labels";
  if (remedy.maxLength) return `To read more of them: --max-length ${remedy.maxLength}`;
  if (remedy.model) return `To read more of them: --model ${remedy.model}`;
  return about === "long-rows" ? "Shorten or divide those rows." : "Correct those labels.";
}

/** Names both answers as flags. `ignored` has the columns that are ignored already. */
export function hintFor({ about, columns, remedy }: Question, ignored: readonly string[] = []): Message {
  if (columns.length === 0) return msg`${onCommandLine(rowRemedyOf({ about, remedy }))}`;
  const [role, column] = Object.entries(remedy?.columns ?? {})[0] ?? [];
  const them = columns.length === 1 ? "it" : "them";
  const goal = about === "label" ? "To take other labels" : `To show ${them} to the model`;
  const lines = [
    role && column ? `${goal}: ${flag(role, column)}` : [],
    about === "rating"
      ? `To train on some rows only: ${flag("where", remedy?.where ?? `${columns[0]}=VALUE`)}`
      : [],
    `${about === "rating" ? "To train on all rows" : `To do without ${them}`}: ${flag("ignore", [...ignored, ...columns].join(","))}`,
  ];
  return msg`${onCommandLine(lines.flat().join("\n"))}`;
}
