/** Gives a file's columns their roles, by their names and their first values, or says what the user must decide. */
import { DekuperError, msg, onCommandLine } from "@dekuper/protocol";
import { type Candidate, candidateOf, choiceDetails, describeCandidates } from "./candidates.ts";
import { type ColumnContent, candidatesAmong, contentOf } from "./column-content.ts";
import {
  cellText,
  type Fields,
  fieldOf,
  imageIn,
  isEmpty,
  isNested,
  type RecordFacts,
  valueAt,
} from "./fields.ts";
import { dataError, flag, quoted, quotedList, taggedWordsError } from "./problems.ts";
import {
  type Columns,
  chosenColumnsOf,
  findColumn,
  findLayout,
  isPosition,
  isUsualName,
  type Layout,
  type RoleChoices,
} from "./roles.ts";
import { splitNamed } from "./splits.ts";

const MAX_NESTING = 3;
const MAX_NESTED_NAMES = 40;
const CHOSEN = /chosen|^preferred|^accepted/i;
export const REJECTED: RegExp = /rejected|(dis|non_?)preferred/i;

export interface LayoutChoices extends RoleChoices {
  /** Columns that the user has agreed to leave out. */
  readonly ignore?: readonly string[] | undefined;
}

export interface FileLayout extends Layout {
  /** The column that says which rows are for training. */
  readonly splitColumn: string | undefined;
}

const contentsOf = (names: readonly string[], head: readonly Fields[]): Map<string, ColumnContent> =>
  new Map(names.map((name) => [name, contentOf(head.map((fields) => valueAt(fields, name)))]));

/** Lists what is inside an object, or inside a list of one item, as in `answers.text`. */
export function namesInside(name: string, head: readonly Fields[]): string[] {
  const values = head.slice(0, 50).map((fields) => valueAt(fields, name));
  const objects = values.filter(
    (value) =>
      isNested(value) &&
      !imageIn(value) &&
      (!Array.isArray(value) || (value.length === 1 && isNested(value[0]))),
  );
  const keys = new Set(objects.flatMap((value) => Object.keys(value as object)));
  return [...keys].slice(0, MAX_NESTED_NAMES).map((key) => `${name}.${key}`);
}

/** Replaces each column of objects by the columns inside it. */
function flattened(names: readonly string[], head: readonly Fields[], depth = MAX_NESTING): string[] {
  return names.flatMap((name) => {
    const inside = depth > 0 ? namesInside(name, head) : [];
    return inside.length > 0 ? flattened(inside, head, depth - 1) : name;
  });
}

function splitColumnAmong(names: readonly string[], head: readonly Fields[]): string | undefined {
  return names.find((name) => {
    const values = head.map((fields) => valueAt(fields, name)).filter((value) => !isEmpty(value));
    const splits = values.flatMap((value) => (typeof value === "string" && splitNamed(value)) || []);
    // A few rows may belong to a split of another name. "dev" and "test" alone could be a server's environment.
    return (
      splits.length > 0.75 * head.length && (splits.includes("train") || /split|set|part|fold/i.test(name))
    );
  });
}

export function preferencePairsError(
  names: readonly string[],
  head: readonly Fields[],
): DekuperError | undefined {
  const [chosen, rejected] = [CHOSEN, REJECTED].map((pattern) =>
    // Such columns as "chosen_score" hold no answer.
    candidatesAmong(contentsOf(names, head)).texts.find((name) => pattern.test(name)),
  );
  if (chosen === undefined || rejected === undefined) return undefined;
  const answer = valueAt(head[0], chosen);
  const prompt = names.find((name) => isUsualName("prompt", name) || isUsualName("messages", name));
  const flags =
    Array.isArray(answer) && answer.length > 1
      ? flag("messages", chosen)
      : prompt
        ? `${flag("prompt", prompt)} ${flag("answer", chosen)}`
        : `${flag("text", chosen)} --recipe chat`;
  return new DekuperError(
    "DATA_INVALID",
    `The data has preference pairs, in ${quoted(chosen)} and ${quoted(rejected)}. Training on preferences is not supported.`,
    {
      details: { fault: "unsupported", task: "preference-pairs", columns: JSON.stringify(names) },
      hint: msg`You can train on the chosen answers alone${onCommandLine(`, with ${flags} ${flag("ignore", rejected)}`, ", by choosing their column")}.`,
    },
  );
}

/** A column of 0 and 1 for each label is the usual layout of several labels. */
function labelColumnsError(
  names: readonly string[],
  contents: Map<string, ColumnContent>,
): DekuperError | undefined {
  const marks = [...contents].filter(
    ([, { distinct }]) =>
      distinct.size > 0 && [...distinct].every((value) => /^([01](\.0)?|true|false)$/i.test(value)),
  );
  const [text] = candidatesAmong(contents).texts;
  const [first] = marks.filter(([, { distinct }]) => distinct.size > 1);
  if (marks.length < 3 || text === undefined || first === undefined) return undefined;
  const listed = quotedList(
    marks.map(([name]) => name),
    4,
  );
  return new DekuperError(
    "DATA_INVALID",
    `Each of the columns ${listed} seems to mark a label. Several labels for one row are not supported.`,
    {
      details: { fault: "unsupported", task: "several-labels", columns: JSON.stringify(names) },
      hint: msg`You can train a classifier for one of them${onCommandLine(`, as with ${flag("text", text)} ${flag("label", first[0])}`)}.`,
    },
  );
}

/** Whether two lists always have the same length, which varies: the words, and their tags. */
function hasTagLists(names: readonly string[], head: readonly Fields[]): boolean {
  const isWord = (item: unknown): boolean => !isNested(item) && !/\S \S/.test(cellText(item));
  const lengths = names.flatMap((name) => {
    const own = head
      .map((fields) => fields[name])
      .map((value) => (Array.isArray(value) && isWord(value[0]) ? value.length : 0));
    return own.every(Boolean) && new Set(own).size > 5 ? own.join() : [];
  });
  return new Set(lengths).size < lengths.length;
}

/** Returns each column with its first values, and the role that they fit. */
function columnCandidates(names: readonly string[], head: readonly Fields[]): Candidate[] {
  const contents = contentsOf(names, head);
  const { labels, texts } = candidatesAmong(contents);
  const isList = (name: string): boolean => Array.isArray(valueAt(head[0], name));
  return [...contents].map(([name, { distinct, length }]) => {
    // Above a list of texts, a label occurs only once.
    const isHeading = texts.some(isList) && !isList(name) && distinct.size === head.length && length < 30;
    const suits = labels.includes(name) || isHeading ? "label" : texts.includes(name) ? "text" : undefined;
    return { ...candidateOf(name, [...distinct]), ...(suits && { suits }) };
  });
}

/** `details.columns` has the names as JSON, and `choicesIn` gives their values, for a client that lets the user choose. */
export function unknownRolesError(
  names: readonly string[],
  choices: RoleChoices,
  head: readonly Fields[] = [],
  sheets?: readonly string[],
): DekuperError {
  const missing = chosenColumnsOf(choices).find((name) => !findColumn(names, name));
  const cause =
    missing === undefined
      ? "It is unclear which columns to train on"
      : `There is no column ${quoted(missing)}`;
  const isMessages = (name: string): boolean =>
    fieldOf(valueAt(head[0], `${name}.0`), "role", "from") !== undefined;
  const messages = names.find(isMessages);
  const all = names.flatMap((name) => (isMessages(name) ? name : flattened([name], head)));
  const columns = columnCandidates(all, head);
  const suiting = (role: Candidate["suits"]): Candidate[] => columns.filter(({ suits }) => suits === role);
  const namesOf = (role: Candidate["suits"]): string[] => suiting(role).map(({ name }) => name);
  const [labels, texts] = [namesOf("label"), namesOf("text")];
  const usual = (
    role: "text" | "label" | "prompt" | "answer",
    among: readonly string[],
  ): string | undefined => among.find((name) => isUsualName(role, name));
  // A wrong suggestion is worse than none.
  const only = (among: readonly string[]): string => (among.length === 1 && among[0]) || "COLUMN";
  const [first = "COLUMN"] = texts;
  // The check that follows asks about any other column of text.
  const [main = first] = candidatesAmong(contentsOf(texts, head)).texts;
  const text = usual("text", texts) ?? main;
  const label =
    usual(
      "label",
      all.filter((name) => !texts.includes(name)),
    ) ?? only(labels);
  const prompt = usual("prompt", all) ?? first;
  const answer = usual("answer", all) ?? only(texts.filter((name) => name !== prompt));
  // Positions say nothing without a value.
  const described = all.every((name, at) => name === String(at + 1))
    ? `no header, and its first row is ${all
        .map((name) => `${name}: ${quoted(cellText(head[0]?.[name]))}`)
        .slice(0, 12)
        .join(", ")}`
    : quotedList(all, 20);
  const empty = columns.flatMap(({ name, values }) => (head.length > 0 && values.length === 0 ? name : []));
  const emptiness = empty.length > 0 ? ` The first rows have nothing in ${quotedList(empty, 4)}.` : "";
  return new DekuperError("DATA_INVALID", `${cause}. The file has ${described || "none"}.${emptiness}`, {
    details: {
      fault: "columns",
      columns: JSON.stringify([...new Set([...names, ...all])]),
      ...choiceDetails({ columns, sheets: sheets?.map((name) => candidateOf(name, [])) }),
    },
    hint: [
      "Give the columns' names, or their positions from 1:",
      `for a classifier: ${flag("text", text)} ${flag("label", label)}`,
      `for a chat model: ${messages ? flag("messages", messages) : `${flag("prompt", prompt)} ${flag("answer", answer)}`}`,
      `for plain text:   ${flag("text", text)} --recipe chat`,
      ...(["text", "label"] as const).flatMap((role) =>
        suiting(role).length > 0 ? `The ${role} could be in:\n${describeCandidates(suiting(role))}` : [],
      ),
    ].join("\n"),
  });
}

/** Returns the roles that the values leave no doubt about. */
function evidentColumns(facts: RecordFacts, contents: Map<string, ColumnContent>, chosen: Columns): Columns {
  if (!facts.isPositional || chosen.prompt || chosen.answer || chosen.messages) return {};
  const { labels, texts } = candidatesAmong(contents);
  const [text, label] = [texts, labels].map((names) => {
    const free = names.filter((name) => name !== chosen.text && name !== chosen.label);
    return free.length === 1 ? free[0] : undefined;
  });
  return { text: chosen.text ?? text, label: chosen.label ?? label };
}

/** `head` has the first records. Throws `DATA_INVALID`. */
export function layoutOf(facts: RecordFacts, head: readonly Fields[], choices: LayoutChoices): FileLayout {
  const { columns: names } = facts;
  const { columns = {}, kinds, ignore = [] } = choices;
  const chosen = chosenColumnsOf(choices).map((name) => findColumn(names, name));
  const ignored = ignore.map((name) => findColumn(names, name));
  const free = names.filter((name) => !chosen.includes(name) && !ignored.includes(name));
  const splitColumn = splitColumnAmong(
    free.filter((name) => !isUsualName("label", name)),
    head,
  );
  // Hidden names keep their places, so that positions still count all columns.
  const hiding = (hidden: readonly (string | undefined)[]): string[] =>
    names.map((name) => (hidden.includes(name) && !chosen.includes(name) ? "" : name));
  const visible = hiding([...ignored, splitColumn]);
  const contents = contentsOf(visible.filter(Boolean), head);
  // An empty column with a name may be where the labels should have been.
  const codes = [...contents].flatMap(([name, { content }]) =>
    content === "code" || (content === "empty" && isPosition(name)) ? name : [],
  );
  const image =
    chosen.length === 0 || columns.label ? free.find((name) => imageIn(head[0]?.[name])) : undefined;
  const layout =
    (image && !columns.text ? findLayout(visible, { kinds, columns: { ...columns, image } }) : undefined) ??
    findLayout(visible, choices) ??
    findLayout(visible, { kinds, columns: { ...columns, ...evidentColumns(facts, contents, columns) } }) ??
    // Ids, dates and addresses beside a text are no labels.
    findLayout(hiding([...ignored, splitColumn, ...codes]), choices);
  if (
    chosen.length === 0 &&
    (layout === undefined || layout.kind === "labelled-text") &&
    hasTagLists(names, head)
  )
    throw taggedWordsError();
  if (layout === undefined && !image && kinds?.join() === "labelled-images")
    throw dataError("format", "The file has no images.", "Choose a folder or a ZIP archive of images.");
  if (layout === undefined)
    throw (
      (chosen.length === 0 && (preferencePairsError(names, head) ?? labelColumnsError(names, contents))) ||
      unknownRolesError(names, choices, head, facts.sheets)
    );
  return { ...layout, splitColumn };
}
