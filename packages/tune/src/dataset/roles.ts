/** Decides from the columns' names, and the user's choices, what a table holds. Names match in any letter case. */
import { columnsIn, isTemplate } from "./template.ts";

export type DataKind = "chat" | "text" | "labelled-text" | "labelled-images";

/** The usual names of each role's column, best first. */
const USUAL_NAMES = {
  messages: ["messages", "conversations", "conversation"],
  system: ["system", "systemprompt"],
  prompt: ["prompt", "instruction", "question", "input", "query", "user"],
  context: ["input", "context"],
  answer: ["completion", "response", "answer", "output", "assistant", "reply"],
  text: ["text", "sentence", "content", "review", "message", "body", "comment", "tweet", "description"],
  label: ["label", "labels", "class", "category", "sentiment", "intent", "target", "topic"],
  image: ["image", "img"],
} as const;

export type Role = keyof typeof USUAL_NAMES;
export const ROLES = Object.keys(USUAL_NAMES) as readonly Role[];
/** The column that plays each role: its name, or a template that combines several. */
export type Columns = { readonly [Name in Role]?: string | undefined };

export interface RoleChoices {
  readonly columns?: Columns | undefined;
  /** Default: any. */
  readonly kinds?: readonly DataKind[] | undefined;
}

/** All that is needed to build a model's input from a record. `data/dataset.json` stores it as `input`. */
export interface InputSpec {
  readonly kind: DataKind;
  readonly columns: Columns;
}

export interface Layout extends InputSpec {
  readonly unusedColumns: readonly string[];
}

const LAYOUTS: readonly { kind: DataKind; needs: readonly Role[]; allows: readonly Role[] }[] = [
  { kind: "chat", needs: ["messages"], allows: ["system"] },
  { kind: "chat", needs: ["prompt", "answer"], allows: ["system", "context"] },
  { kind: "labelled-text", needs: ["text", "label"], allows: [] },
  { kind: "labelled-images", needs: ["image", "label"], allows: [] },
  { kind: "text", needs: ["text"], allows: [] },
];

/** The search for the header also tries rows of data, whose cells may be whole documents. */
const MAX_FOLDED_LENGTH = 256;

export const foldName = (name: string): string =>
  name.length > MAX_FOLDED_LENGTH
    ? name
    : name
        .normalize()
        .toLowerCase()
        .replace(/[\s\p{Cf}_"-]/gu, "");

export const isPosition = (column: string): boolean => /^\d{1,3}$/.test(column);

export const isUsualName = (role: Role, name: string): boolean =>
  (USUAL_NAMES[role] as readonly string[]).includes(foldName(name));

/** Returns the file's spelling of a column that the user names, or counts from 1. */
export function findColumn(names: readonly string[], wanted: string): string | undefined {
  const found = names.includes(wanted) ? wanted : names.find((name) => foldName(name) === foldName(wanted));
  if (found) return found;
  if (isPosition(wanted)) return names[Number(wanted) - 1];
  const dot = wanted.lastIndexOf(".");
  const outer = dot > 0 && !isPosition(wanted.slice(0, dot)) && findColumn(names, wanted.slice(0, dot));
  return outer ? outer + wanted.slice(dot) : undefined;
}

/** Returns the plain columns that the roles read. */
export const columnsUsedBy = (columns: Columns): string[] =>
  Object.values(columns).flatMap((column) => (column === undefined ? [] : columnsIn(column)));

export const chosenColumnsOf = ({ columns = {} }: RoleChoices): string[] => columnsUsedBy(columns);

/** Returns a column or a template in the file's spelling, or undefined if the file lacks a part of it. */
export function resolveColumn(names: readonly string[], column: string): string | undefined {
  if (!isTemplate(column) || names.includes(column)) return findColumn(names, column);
  let resolved: string | undefined = column;
  for (const part of columnsIn(column)) {
    const found = findColumn(names, part);
    resolved = found && resolved?.replaceAll(`{${part}}`, () => `{${found}}`);
  }
  return resolved;
}

export function findLayout(
  names: readonly string[],
  { columns = {}, kinds }: RoleChoices,
): Layout | undefined {
  const chosen = ROLES.filter((role) => columns[role] !== undefined);
  for (const { kind, needs, allows } of LAYOUTS) {
    const roles = [...needs, ...allows];
    if (kinds?.includes(kind) === false || chosen.some((role) => !roles.includes(role))) continue;
    // Most columns called "image" hold only a file's name, so the caller must have seen the bytes.
    if (kind === "labelled-images" && !chosen.includes("image")) continue;
    let free = names.filter((name) => name !== "");
    const found: { [Name in Role]?: string } = {};
    for (const role of new Set([...chosen, ...roles])) {
      const own = columns[role];
      const column =
        own === undefined
          ? USUAL_NAMES[role].map((name) => findColumn(free, name)).find(Boolean)
          : resolveColumn(names, own);
      if (column === undefined || Object.values(found).includes(column)) continue;
      found[role] = column;
      free = free.filter((name) => name !== column && !columnsIn(column).includes(name));
    }
    // Beside a text, any other column might be a label whose name we do not know.
    const isAmbiguous = kind === "text" && kinds === undefined && free.length > 0;
    if (!isAmbiguous && [...needs, ...chosen].every((role) => role in found))
      return { kind, columns: found, unusedColumns: free };
  }
  return undefined;
}
