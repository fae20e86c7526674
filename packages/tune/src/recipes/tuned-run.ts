/** What a later recipe needs to know of a run that has tuned a model. The files come from a provider, so each is checked. */

import { DekuperError, type TaskSpec } from "@dekuper/protocol";
import { FILE_FORMATS, type ReadOptions } from "../dataset/fields.ts";
import { type Columns, type DataKind, ROLES } from "../dataset/roles.ts";
import type { TextRow } from "../dataset/rows.ts";
import { withEmptyLines } from "./older-formats/templates.ts";
import { parseRecipeReport, parseRecipeSamples, RECIPE_RESULT } from "./report.ts";

/** The files of the result from which `tunedRunOf` reads. */
export const TUNED_FILES: readonly string[] = [
  RECIPE_RESULT.report,
  RECIPE_RESULT.samples,
  RECIPE_RESULT.heldOut,
  RECIPE_RESULT.dataset,
];
export const MAX_TUNED_FILE_BYTES = 64 * 2 ** 20;

export interface Reading extends Pick<ReadOptions, "sheet" | "format"> {
  /** The file's columns. */
  readonly names: readonly string[];
  /** The file had no header. */
  readonly isPositional: boolean;
}

export interface TunedRun {
  readonly id: string;
  readonly name: string;
  readonly spec: TaskSpec;
  readonly kind: DataKind;
  /** The roles of the training's columns. Older results do not have them. */
  readonly columns: Columns | undefined;
  /** How the training's file was read. Older results do not say. */
  readonly reading?: Reading | undefined;
  /** A classifier's labels, or none if the result does not list them. */
  readonly labels: readonly string[];
  /** The keys of the inputs that it was trained on, as `parseKeys` reads them. Older results do not have them. */
  readonly trainedKeys?: string | undefined;
  readonly heldOut: readonly TextRow[];
  /** How many rows the training held out. An older result has only its samples of them. */
  readonly heldOutCount: number;
  /** The system message that most rows had. */
  readonly system: string | undefined;
}

/** Returns undefined for anything but JSON. */
export function parsed(text = "") {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

const textsIn = (list: unknown): string[] => (Array.isArray(list) ? list.map(String) : []);

const readingIn = ({ sheet, format, names, isPositional }: Record<string, unknown>): Reading => ({
  sheet: typeof sheet === "string" ? sheet : undefined,
  format: FILE_FORMATS.find((known) => known === format),
  names: textsIn(names),
  isPositional: isPositional === true,
});

function rowsIn(lines = ""): TextRow[] {
  const isTurn = (turn?: { role?: unknown; content?: unknown }): boolean =>
    typeof turn?.role === "string" && typeof turn.content === "string";
  return lines
    .split("\n")
    .map((line) => parsed(line))
    .filter(
      (row) =>
        typeof row?.text === "string" ||
        (Array.isArray(row?.messages) && row.messages.length > 1 && row.messages.every(isTurn)),
    );
}

function commonSystemMessage(rows: readonly TextRow[]): string | undefined {
  const systems = rows.flatMap((row) =>
    "messages" in row && row.messages[0]?.role === "system" ? row.messages[0].content : [],
  );
  return [...Map.groupBy(systems, (text) => text)].find(([, all]) => all.length > rows.length / 2)?.[0];
}

/** Takes the text of a result's held-out rows, and returns the system message that most of them have. */
export const systemMessageIn = (heldOut: string | undefined): string | undefined =>
  commonSystemMessage(rowsIn(heldOut));

function sampleRows(kind: DataKind, samples = ""): TextRow[] {
  return parseRecipeSamples(samples).map(({ input, expected }) =>
    kind === "chat"
      ? {
          messages: [
            { role: "user", content: input },
            { role: "assistant", content: expected },
          ],
        }
      : { text: input + expected },
  );
}

/** `texts` has those of `TUNED_FILES` that the result has. Throws `USAGE` unless the run has tuned a model. */
export function tunedRunOf(
  { id, name }: Pick<TunedRun, "id" | "name">,
  spec: TaskSpec | undefined,
  texts: ReadonlyMap<string, string>,
): TunedRun {
  const report = parseRecipeReport(texts.get(RECIPE_RESULT.report) ?? "");
  if (report === undefined)
    throw new DekuperError("USAGE", `The run ${name} has not tuned a model.`, {
      hint: "Name a run of `dekuper tune` that has succeeded.",
    });
  if (spec?.env.MODEL === undefined)
    throw new DekuperError("INPUT_MISSING", `The base model of ${name} is not known here.`, {
      hint: "Try again on the machine that started that run.",
    });
  const { kind } = report;
  const dataset = parsed(texts.get(RECIPE_RESULT.dataset));
  const stored = dataset?.input?.columns;
  const roles = ROLES.filter((role) => typeof stored?.[role] === "string");
  const columnOf = (role: string): string =>
    dataset.omitsEmptyLines ? stored[role] : withEmptyLines(stored[role]);
  const own = rowsIn(texts.get(RECIPE_RESULT.heldOut));
  return {
    id,
    name,
    spec,
    kind,
    columns: roles.length > 0 ? Object.fromEntries(roles.map((role) => [role, columnOf(role)])) : undefined,
    reading: dataset?.reading ? readingIn(dataset.reading) : undefined,
    labels: textsIn(dataset?.labels),
    trainedKeys: typeof dataset?.trainedKeys === "string" ? dataset.trainedKeys : undefined,
    heldOut: own.length > 0 ? own : sampleRows(kind, texts.get(RECIPE_RESULT.samples)),
    heldOutCount: report.rows.heldOut,
    system: commonSystemMessage(own),
  };
}

/** Gives a conversation the model's system message, unless it has its own. */
export const withSystemMessage = <Row extends TextRow>(row: Row, system: string | undefined): Row =>
  system && "messages" in row && row.messages[0]?.role !== "system"
    ? { ...row, messages: [{ role: "system", content: system }, ...row.messages] }
    : row;

export const isClassifier = ({ kind }: Pick<TunedRun, "kind">): boolean => kind.startsWith("labelled");
