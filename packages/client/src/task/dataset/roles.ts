/** Decides from the columns' names, and the user's choices, what a table holds. Names match in any letter case. */
import { DekuperError } from "@dekuper/protocol";
import { quoted, quotedList } from "./problems.ts";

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
} as const;

export type Role = keyof typeof USUAL_NAMES;
export const ROLES = Object.keys(USUAL_NAMES) as readonly Role[];
/** The name of the column that plays each role. */
export type Columns = { readonly [Name in Role]?: string | undefined };

export interface RoleChoices {
  readonly columns?: Columns | undefined;
  /** Default: any. */
  readonly kinds?: readonly DataKind[] | undefined;
}

export interface Layout {
  readonly kind: DataKind;
  readonly columns: Columns;
  readonly unusedColumns: readonly string[];
}

const LAYOUTS: readonly { kind: DataKind; needs: readonly Role[]; allows: readonly Role[] }[] = [
  { kind: "chat", needs: ["messages"], allows: ["system"] },
  { kind: "chat", needs: ["prompt", "answer"], allows: ["system", "context"] },
  { kind: "labelled-text", needs: ["text", "label"], allows: [] },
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

export function findLayout(
  names: readonly string[],
  { columns = {}, kinds }: RoleChoices,
): Layout | undefined {
  const chosen = ROLES.filter((role) => columns[role] !== undefined);
  for (const { kind, needs, allows } of LAYOUTS) {
    const roles = [...needs, ...allows];
    if (kinds?.includes(kind) === false || chosen.some((role) => !roles.includes(role))) continue;
    const free = names.filter((name) => name !== "");
    const found: { [Name in Role]?: string | undefined } = {};
    for (const role of new Set([...chosen, ...roles])) {
      const own = columns[role];
      const wanted = own === undefined ? USUAL_NAMES[role] : [foldName(own)];
      const folded = free.map(foldName);
      const places = [free.indexOf(own ?? ""), ...wanted.map((name) => folded.indexOf(name))];
      const place = places.find((at) => at >= 0);
      if (place !== undefined) [found[role]] = free.splice(place, 1);
    }
    // Beside a text, any other column might be a label whose name we do not know.
    const isAmbiguous = kind === "text" && kinds === undefined && names.length > 1;
    if (!isAmbiguous && [...needs, ...chosen].every((role) => role in found))
      return { kind, columns: found, unusedColumns: free };
  }
  return undefined;
}

/** `details.columns` has the names as JSON, for a client that lets the user choose among them. */
export function unknownRolesError(names: readonly string[], { columns = {} }: RoleChoices): DekuperError {
  const missing = Object.values(columns).find(
    (name) => name !== undefined && !names.map(foldName).includes(foldName(name)),
  );
  const cause =
    missing === undefined
      ? "It is unclear which columns to train on"
      : `There is no column ${quoted(missing)}`;
  return new DekuperError("DATA_INVALID", `${cause}. The file has ${quotedList(names) || "none"}.`, {
    details: { fault: "columns", columns: JSON.stringify(names) },
    hint: [
      "A table needs a header row. Name the columns to use:",
      "for a classifier: --text COLUMN --label COLUMN",
      "for a chat model: --prompt COLUMN --answer COLUMN",
      "for plain text:   --text COLUMN --recipe chat",
    ].join("\n"),
  });
}
