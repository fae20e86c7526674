/**
 * A recipe's draft starts from data instead of a script. The data panel checks that data and generates the task, and the
 * draft cannot be ordered until it has. Any change of the data or of a choice withdraws the checked rows.
 */
import type { PickedFile } from "@dekuper/client";
import { formatPathList } from "@dekuper/client/internal/runs";
import { type Draft, type DraftUpdate, type EarlierRun, type RecipeState, TASK_FILE } from "./draft.ts";
import { fieldOf, fieldPathsOf, isFormEditable, isJsonEqual, parseEnvField, withFields } from "./edit.ts";
import { type PickedItem, topLevelEntriesOf } from "./picked.ts";

export interface RecipePanelProps {
  readonly draft: Draft;
  /** Applies an update to the newest draft, and saves the result. It repeats the update if the draft changes meanwhile. */
  readonly change: (update: DraftUpdate) => Promise<unknown>;
}

/** The folder of the checked rows, which are the only data that a recipe uploads. */
const CHECKED_FOLDER = "data";

/** The folder of the user's own files. Its name keeps a stored copy of earlier data from passing for the current one. */
const originalsFolderOf = ({ recipe }: Draft): string => `original-${recipe?.data?.addedAt}/`;

/** Returns the data as the user added it. The list is empty if the browser has lost its copy. */
export function originalFilesOf(draft: Draft): PickedFile[] {
  const folder = originalsFolderOf(draft);
  return withoutCheckedData(draft).files.map(({ path, blob }) => ({ path: path.slice(folder.length), blob }));
}

/** Withdraws a recipe's checked rows. Other drafts are returned as they are. */
export function withoutCheckedData(draft: Draft): Draft {
  if (draft.recipe === undefined) return draft;
  const folder = originalsFolderOf(draft);
  return {
    ...draft,
    files: draft.files.filter(({ path }) => path.startsWith(folder)),
    sources: undefined,
    recipe: { ...draft.recipe, isChecked: false },
  };
}

/** Drops the originals if one has changed on disk, which would fail the storing of all files. A run needs only the checked rows. */
export async function withoutStaleOriginals(draft: Draft): Promise<Draft> {
  if (draft.recipe === undefined) return draft;
  const reads = await Promise.allSettled(
    originalFilesOf(draft).map(({ blob }) => blob.slice(0, 1).arrayBuffer()),
  );
  return reads.every(({ status }) => status === "fulfilled")
    ? draft
    : { ...draft, files: checkedFilesOf(draft) };
}

const checkedFilesOf = ({ files }: Draft): PickedFile[] =>
  files.filter(({ path }) => path.startsWith(`${CHECKED_FOLDER}/`));

/** Replaces a recipe's data. */
export async function withRecipeData(
  draft: Draft,
  picked: readonly PickedItem[],
  now: number,
): Promise<Draft> {
  if (picked.length === 0) return draft;
  const data = { name: formatPathList(picked.map(({ name }) => name)), addedAt: now };
  const { generated, earlier } = draft.recipe ?? {};
  const next = withoutCheckedData({ ...draft, recipe: { generated, earlier, data } });
  const files = await Promise.all(picked.map((item) => listFiles(item, originalsFolderOf(next))));
  return { ...next, files: files.flat() };
}

/** Lists all files. A project's exclusion rules do not apply, because a label may have any name. */
async function listFiles(item: PickedItem, folder: string): Promise<PickedFile[]> {
  const whole = item.unfiltered ?? item;
  const path = folder + whole.name;
  if (typeof whole.content === "function") return [{ path, blob: await whole.content() }];
  const entries = await topLevelEntriesOf(whole);
  return (
    await Promise.all(entries.map(([name, content]) => listFiles({ name, content }, `${path}/`)))
  ).flat();
}

export const withRecipeChoices = (draft: Draft, choices: RecipeState["choices"]): Draft =>
  withoutCheckedData({ ...draft, recipe: { ...draft.recipe, choices } });

export const withEarlierRun = (draft: Draft, earlier: EarlierRun | undefined): Draft =>
  withoutCheckedData({ ...draft, resume: undefined, recipe: { ...draft.recipe, earlier } });

/** Takes over the task that a recipe has generated from checked data, and preserves the user's own settings. */
export function withRecipeTask(
  draft: Draft,
  { yaml, texts, files, estimate }: Pick<Draft, "yaml" | "texts" | "files"> & Pick<RecipeState, "estimate">,
  now = Date.now(),
): Draft {
  if (!isFormEditable(draft)) return draft; // a half-typed task.yaml cannot be merged
  // Stored copies are told apart by size and modification time.
  const checked = files.map(({ path, blob }) => ({
    path,
    blob: new File([blob], path, { lastModified: now }),
  }));
  return {
    ...withOwnSettings({ ...draft, yaml }, draft),
    texts,
    files: [...withoutCheckedData(draft).files, ...checked],
    sources: [{ name: CHECKED_FOLDER, isProject: false, addedAt: now, leftOut: [] }],
    inferred: undefined,
    recipe: { ...draft.recipe, generated: yaml, estimate, isChecked: true },
  };
}

/** A three-way merge. If both have changed a field, the user decides on the name and the machine, and the recipe on the rest. */
function withOwnSettings(generated: Draft, edited: Draft): Draft {
  const base = { ...edited, yaml: edited.recipe?.generated ?? "" };
  if (generated.yaml === base.yaml) return edited;
  const [before, own, next] = [settingsOf(base), settingsOf(edited), settingsOf(generated)];
  const kept = Object.keys({ ...before, ...own }).filter(
    (path) =>
      !isJsonEqual(own[path], before[path]) &&
      !isJsonEqual(own[path], edited.fitted?.[path.replace("resources.", "")] ?? before[path]) &&
      (/^(name$|resources\.)/.test(path) || isJsonEqual(next[path], before[path])),
  );
  return withFields(generated, Object.fromEntries(kept.map((path) => [path, own[path]])));
}

const settingsOf = (draft: Draft): Record<string, unknown> =>
  Object.fromEntries([
    ...fieldPathsOf(draft).flatMap((path) => (path === "env" ? [] : [[path, fieldOf(draft, path)]])),
    ...parseEnvField(fieldOf(draft, "env")).map(([name, value]) => [`env.${name}`, value]),
  ]);

/** Says why a recipe's draft cannot be ordered yet. */
export function describeUncheckedData({ recipe }: Draft): string | undefined {
  if (recipe === undefined || recipe.isChecked) return undefined;
  return recipe.data
    ? `Nothing is ordered until the model, the settings and ${recipe.data.name} are all checked.`
    : "Add your data to see the price.";
}

/** Turns a checked recipe into an ordinary draft, whose scripts the user can edit. */
export const withRecipeEjected = (draft: Draft): Draft => ({
  ...draft,
  files: checkedFilesOf(draft),
  start: TASK_FILE,
  recipe: undefined,
  isEdited: false,
  note: "This is a copy of the recipe, with your checked rows in data/. Edit it as you like.",
});
