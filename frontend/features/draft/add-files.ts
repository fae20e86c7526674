/**
 * Adds picked or dropped files to a draft. It decides whether a folder is the project root or just another input, and
 * which script or task file is the entry point. The user's files replace those of the example that the draft started from.
 */

import type { PickedEntry } from "@dekuper/client/internal/tasks";
import { SCRIPT_EXTENSION } from "@dekuper/project/command";
import { isKeyPath } from "@dekuper/project/secrets";
import { type Draft, firstPathSegment, isTaskFile, sourceOf, TASK_FILE } from "./draft.ts";
import {
  commandOf,
  fieldOf,
  interactiveKindOfDraft,
  listFieldOf,
  withFields,
  withListItems,
} from "./edit.ts";
import { EXAMPLES, isExampleText } from "./examples.ts";
import type { PickedItem } from "./picked.ts";
import { selectAddedFiles, selectUploadFiles, topLevelEntriesOf } from "./picked.ts";
import { withRecipeData } from "./recipe.ts";
import { withFileInEditor, withoutEntryPoint, withoutSource, withSource } from "./sources.ts";

const CODE_EXAMPLES = Object.values(EXAMPLES).filter(({ recipe }) => recipe === undefined);
const ENV_FILE_PATTERN = /^[^/]*\.env(\.\w+)?$/;
/** A folder that contains one of these entries is always treated as the project root. */
const PROJECT_MARKER_PATTERN =
  /^(task\.yaml|train\.py|requirements\.txt|pyproject\.toml|setup\.py|environment\.ya?ml|\.git)$/;
/** Matches scripts that are never an entry point, such as tests, `setup.py` and files in hidden folders. */
const NON_ENTRY_POINT_PATTERN = /(^|\/)(\.[^/]*\/|tests?\/|(__init__|setup|conftest|test_[^/]*)\.py$)/;
const COMMON_ENTRY_POINT_PATTERN = /^((scripts|src|tools)\/)?(train|main|run)\.\w+$/;

/** Adds files and folders to a draft, and picks the entry point if there is an obvious one. Call `withInferred` afterwards. */
export async function withPickedFiles(
  before: Draft,
  picked: readonly PickedItem[],
  now = Date.now(),
): Promise<Draft> {
  if (before.recipe) return withRecipeData(before, picked, now);
  let draft = before;
  let isNewProject = false;
  for (const one of picked) {
    const { name, content } = one;
    const known = draft.sources?.find((source) => source.name === name);
    const isProject =
      typeof content === "object" &&
      (known?.isProject ?? (picked.length === 1 && (await isProjectRoot(draft, one))));
    if (isProject && known === undefined) {
      isNewProject = true;
      draft = clearForNewProject(draft, await topLevelEntriesOf(one));
    }
    const { selection: own, handle } = await selectAddedFiles(one, isProject);
    const paths = new Set([...own.kept.map(({ path }) => path), ...own.leftOut]);
    const editedHere = draft.editedHere?.filter((path) => !paths.has(path));
    draft = await withSource({ ...draft, editedHere }, { name, isProject, handle, addedAt: now }, own);
  }
  const names = picked.map(({ name }) => name);
  const isAdded = (path: string): boolean => names.includes(sourceOf(draft, path)?.name ?? "");
  const starts = entryPointsOf(draft).filter(isAdded);
  if (draft.start && isAdded(draft.start) && isTaskFile(draft.start)) return draft;
  const tasks = draft.start && isAdded(draft.start) ? [] : starts.filter(isTaskFile);
  const task = tasks.includes(TASK_FILE) ? TASK_FILE : solePathOf(tasks);
  if (task !== undefined) return withEntryPoint(draft, task);
  if (starts.length === 0 || !shouldReplaceCommand(before, isNewProject)) return withInputs(draft, names);
  const script =
    tasks.length > 0
      ? undefined
      : (solePathOf(starts) ?? solePathOf(starts.filter((path) => COMMON_ENTRY_POINT_PATTERN.test(path))));
  return script === undefined
    ? withInputs(withoutEntryPoint(withoutExample(draft)), names)
    : withEntryPoint(draft, script);
}

const solePathOf = (paths: readonly string[]): string | undefined =>
  paths.length === 1 ? paths[0] : undefined;

/**
 * Decides whether a folder is the project root. If the draft already has one of the user's scripts, a folder of code
 * without project files is treated as a package that the script imports.
 */
async function isProjectRoot(draft: Draft, folder: PickedItem): Promise<boolean> {
  if ((await topLevelEntriesOf(folder)).some(([name]) => PROJECT_MARKER_PATTERN.test(name))) return true;
  const hasOwnScript = Object.entries(draft.texts).some(
    ([path, text]) => SCRIPT_EXTENSION.test(path) && !isExampleText(text),
  );
  if (hasOwnScript || entryPointsOf(draft).length > 0) return false;
  return (await selectUploadFiles(folder, true)).kept.some(({ path }) => SCRIPT_EXTENSION.test(path));
}

/** Removes what a new project folder replaces: the previous project, example files, and added files with the same names. */
function clearForNewProject(draft: Draft, topLevel: readonly PickedEntry[]): Draft {
  const names = new Set(topLevel.flatMap(([name, content]) => (typeof content === "function" ? name : [])));
  const replaced = (draft.sources ?? []).filter(
    ({ name, isProject }) => isProject || (names.has(name) && !isKeyPath(name, false)),
  );
  const next = withoutExampleFiles(replaced.reduce(withoutSource, draft));
  // The remaining editor files belong to the user. Mark them as edited, so that reading the folder does not drop them.
  return {
    ...next,
    editedHere: Object.keys(next.texts).filter((path) => sourceOf(next, path) === undefined),
  };
}

/** Tells whether added scripts should replace the draft's command. */
function shouldReplaceCommand(draft: Draft, isNewProject: boolean): boolean {
  if (interactiveKindOfDraft(draft) !== undefined) return false;
  const isExample = CODE_EXAMPLES.some((example) => commandOf(example) === commandOf(draft));
  if (isNewProject) return isExample || draft.start !== undefined || commandOf(draft) === "";
  if (draft.start !== undefined) return draft.start === "" && commandOf(draft) === "";
  return (
    isExample &&
    Object.entries(draft.texts).some(([path, text]) => SCRIPT_EXTENSION.test(path) && isExampleText(text))
  );
}

/** Returns the added task files and scripts that could be the run's entry point, most likely first. */
export function entryPointsOf(draft: Draft): string[] {
  const { start, texts, files } = draft;
  const paths = new Set([...(start ? [start] : []), ...Object.keys(texts), ...files.map(({ path }) => path)]);
  const rankOf = (path: string): number =>
    isTaskFile(path) ? 0 : COMMON_ENTRY_POINT_PATTERN.test(path) ? 1 : 1 + path.split("/").length;
  return [...paths]
    .filter(
      (path) => isTaskFile(path) || (SCRIPT_EXTENSION.test(path) && !NON_ENTRY_POINT_PATTERN.test(path)),
    )
    .filter((path) => sourceOf(draft, path) !== undefined)
    .sort((one, other) => rankOf(one) - rankOf(other) || one.localeCompare(other));
}

/** Sets the draft's entry point to a path from `entryPointsOf`. Call `withInferred` afterwards. */
export async function withEntryPoint(before: Draft, start: string): Promise<Draft> {
  const draft = withoutExample(withEntryPointClosed(before));
  if (isTaskFile(start)) return withFileInEditor({ ...draft, start, taskDigest: undefined }, start);
  const asked = withFields(withoutEntryPoint(draft), { command: undefined });
  return withFileInEditor(
    {
      ...withInputs(
        asked,
        (draft.sources ?? []).map(({ name }) => name),
      ),
      start,
    },
    start,
  );
}

/** Closes the current entry point in the editor, unless the user has edited it. Closing a task file resets the settings. */
function withEntryPointClosed(draft: Draft): Draft {
  const { start = "", editedHere = [] } = draft;
  const { [start]: text = isTaskFile(start) ? draft.yaml : undefined, ...texts } = draft.texts;
  if (text === undefined || editedHere.includes(start)) return draft;
  return {
    ...draft,
    ...(isTaskFile(start) && { yaml: EXAMPLES.Script.yaml }),
    texts,
    files: [...draft.files, { path: start, blob: new File([text], start) }],
  };
}

/** Lists the named sources under `inputs` or `envFile` in the task file, unless an existing input already covers them. */
function withInputs(draft: Draft, names: readonly string[]): Draft {
  const added = (draft.sources ?? []).filter(({ name }) => names.includes(name));
  const loose = added.flatMap(({ name, isProject }) => (isProject ? [] : name));
  const envFiles = loose.filter((name) => ENV_FILE_PATTERN.test(name));
  const project = added.length > loose.length ? ["."] : [];
  const named = [
    ...project,
    ...listFieldOf(draft, "inputs").map((input) => firstPathSegment(String(Object(input).from ?? input))),
  ];
  const inputs = loose.filter(
    (name) => ![...envFiles, ...named].includes(name) && (!named.includes(".") || isKeyPath(name, false)),
  );
  return withListItems(withListItems(draft, "envFile", envFiles), "inputs", [...project, ...inputs]);
}

function withoutExampleFiles(draft: Draft): Draft {
  const isExamples = (path: string): boolean =>
    isExampleText(draft.texts[path] ?? "") && !sourceOf(draft, path);
  const next = Object.keys(draft.texts).filter(isExamples).reduce(withoutFile, draft);
  const ofExamples = CODE_EXAMPLES.flatMap((example) =>
    listFieldOf(example, "inputs").map((one) => JSON.stringify(one)),
  );
  const isOwn = (input: unknown): boolean =>
    !ofExamples.includes(JSON.stringify(input)) || Object.hasOwn(next.texts, String(input));
  return withFields(next, { inputs: listFieldOf(next, "inputs").filter(isOwn) });
}

/** Removes the example's files, and marks its unchanged fields as inferred, so that the user's files determine them. */
function withoutExample(draft: Draft): Draft {
  const isExamples = (path: string): boolean =>
    CODE_EXAMPLES.some(
      (example) => JSON.stringify(fieldOf(example, path)) === JSON.stringify(fieldOf(draft, path)),
    );
  if (draft.inferred?.fields.name !== undefined) return draft;
  const paths = ["name", "template", "command", "setup", "network", "resources.duration"].filter(isExamples);
  const fields = Object.fromEntries(paths.map((path) => [path, fieldOf(draft, path)]));
  return {
    ...withoutExampleFiles(draft),
    inferred: { fields: { ...fields, ...draft.inferred?.fields }, warnings: [] },
  };
}

/** Appends an install command to `setup`. It also allows all hosts, since package indexes redirect to unpredictable ones. */
export function withSetupLine(draft: Draft, line: string): Draft {
  const setup = listFieldOf(draft, "setup").join("\n").trimEnd();
  return setup.includes(line)
    ? draft
    : withFields(draft, { setup: `${setup}\n${line}`.trimStart(), network: "*" });
}

/** Removes a file or folder that belongs to no `DraftSource` from the draft and from its task file. */
export function withoutFile(draft: Draft, name: string): Draft {
  const without = (path: string) => listFieldOf(draft, path).filter((item) => item !== name);
  return {
    ...withFields(draft, { inputs: without("inputs"), envFile: without("envFile") }),
    texts: Object.fromEntries(Object.entries(draft.texts).filter(([path]) => path !== name)),
    files: draft.files.filter(({ path }) => firstPathSegment(path) !== name),
  };
}
