/**
 * Adds picked or dropped files to a draft. It decides whether a folder is the project root or just another input, and
 * which script or task file is the entry point. The user's files replace those of the example that the draft started from.
 */

import { isKeyPath, type PickedEntry, SCRIPT_EXTENSION } from "@dekuper/client/internal";
import { type Draft, isTaskFile, sourceOf, TASK_FILE, topOf } from "./draft.ts";
import { commandOf, fieldOf, interactiveKindOfDraft, listOf, withFields, withItems } from "./edit.ts";
import { EXAMPLES, isExampleText } from "./examples.ts";
import type { Picked } from "./picked.ts";
import { selectionOf, topLevelOf } from "./picked.ts";
import { withOpened, withoutSource, withoutStart, withSource } from "./sources.ts";

const ENV_FILE = /^[^/]*\.env(\.\w+)?$/;
/** A folder that contains one of these entries is always treated as the project root. */
const PROJECT =
  /^(task\.yaml|train\.py|requirements\.txt|pyproject\.toml|setup\.py|environment\.ya?ml|\.git)$/;
/** Matches scripts that are never an entry point, such as tests, `setup.py` and files in hidden folders. */
const NO_START = /(^|\/)(\.[^/]*\/|tests?\/|(__init__|setup|conftest|test_[^/]*)\.py$)/;
const USUAL_START = /^((scripts|src|tools)\/)?(train|main|run)\.\w+$/;

/** Adds files and folders to a draft, and picks the entry point if there is an obvious one. Call `withInferred` afterwards. */
export async function withPicked(before: Draft, picked: readonly Picked[], now = Date.now()): Promise<Draft> {
  let draft = before;
  let isNewProject = false;
  for (const one of picked) {
    const { name, content, handle } = one;
    const known = draft.sources?.find((source) => source.name === name);
    const isProject =
      typeof content === "object" &&
      (known?.isProject ?? (picked.length === 1 && (await isProjectFor(draft, one))));
    if (isProject && known === undefined) {
      isNewProject = true;
      draft = withRoomFor(draft, await topLevelOf(one));
    }
    const own = await selectionOf(one, isProject);
    const paths = new Set([...own.kept.map(({ path }) => path), ...own.leftOut]);
    const editedHere = draft.editedHere?.filter((path) => !paths.has(path));
    draft = await withSource({ ...draft, editedHere }, { name, isProject, handle, addedAt: now }, own);
  }
  const names = picked.map(({ name }) => name);
  const isAdded = (path: string): boolean => names.includes(sourceOf(draft, path)?.name ?? "");
  const starts = startsOf(draft).filter(isAdded);
  if (draft.start && isAdded(draft.start) && isTaskFile(draft.start)) return draft;
  const tasks = draft.start && isAdded(draft.start) ? [] : starts.filter(isTaskFile);
  const task = tasks.includes(TASK_FILE) ? TASK_FILE : onlyOne(tasks);
  if (task !== undefined) return withStart(draft, task);
  if (starts.length === 0 || !wantsScript(before, isNewProject)) return withInputs(draft, names);
  const script =
    tasks.length > 0
      ? undefined
      : (onlyOne(starts) ?? onlyOne(starts.filter((path) => USUAL_START.test(path))));
  return script === undefined
    ? withInputs(withoutStart(withoutExample(draft)), names)
    : withStart(draft, script);
}

const onlyOne = (paths: readonly string[]): string | undefined => (paths.length === 1 ? paths[0] : undefined);

/**
 * Decides whether a folder is the project root. If the draft already has one of the user's scripts, a folder of code
 * without project files is treated as a package that the script imports.
 */
async function isProjectFor(draft: Draft, folder: Picked): Promise<boolean> {
  if ((await topLevelOf(folder)).some(([name]) => PROJECT.test(name))) return true;
  const hasOwnScript = Object.entries(draft.texts).some(
    ([path, text]) => SCRIPT_EXTENSION.test(path) && !isExampleText(text),
  );
  if (hasOwnScript || startsOf(draft).length > 0) return false;
  return (await selectionOf(folder, true)).kept.some(({ path }) => SCRIPT_EXTENSION.test(path));
}

/** Removes what a new project folder replaces: the previous project, example files, and added files with the same names. */
function withRoomFor(draft: Draft, topLevel: readonly PickedEntry[]): Draft {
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
function wantsScript(draft: Draft, isNewProject: boolean): boolean {
  if (interactiveKindOfDraft(draft) !== undefined) return false;
  const isExample = Object.values(EXAMPLES).some((example) => commandOf(example) === commandOf(draft));
  if (isNewProject) return isExample || draft.start !== undefined || commandOf(draft) === "";
  if (draft.start !== undefined) return draft.start === "" && commandOf(draft) === "";
  return (
    isExample &&
    Object.entries(draft.texts).some(([path, text]) => SCRIPT_EXTENSION.test(path) && isExampleText(text))
  );
}

/** Returns the added task files and scripts that could be the run's entry point, most likely first. */
export function startsOf(draft: Draft): string[] {
  const { start, texts, files } = draft;
  const paths = new Set([...(start ? [start] : []), ...Object.keys(texts), ...files.map(({ path }) => path)]);
  const rankOf = (path: string): number =>
    isTaskFile(path) ? 0 : USUAL_START.test(path) ? 1 : 1 + path.split("/").length;
  return [...paths]
    .filter((path) => isTaskFile(path) || (SCRIPT_EXTENSION.test(path) && !NO_START.test(path)))
    .filter((path) => sourceOf(draft, path) !== undefined)
    .sort((one, other) => rankOf(one) - rankOf(other) || one.localeCompare(other));
}

/** Sets the draft's entry point to a path from `entryPointsOf`. Call `withInferred` afterwards. */
export async function withStart(before: Draft, start: string): Promise<Draft> {
  const draft = withoutExample(withClosedStart(before));
  if (isTaskFile(start)) return withOpened({ ...draft, start, taskDigest: undefined }, start);
  const asked = withFields(withoutStart(draft), { command: undefined });
  return withOpened(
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
function withClosedStart(draft: Draft): Draft {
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
  const envFiles = loose.filter((name) => ENV_FILE.test(name));
  const project = added.length > loose.length ? ["."] : [];
  const named = [
    ...project,
    ...listOf(draft, "inputs").map((input) => topOf(String(Object(input).from ?? input))),
  ];
  const inputs = loose.filter(
    (name) => ![...envFiles, ...named].includes(name) && (!named.includes(".") || isKeyPath(name, false)),
  );
  return withItems(withItems(draft, "envFile", envFiles), "inputs", [...project, ...inputs]);
}

function withoutExampleFiles(draft: Draft): Draft {
  const isExamples = (path: string): boolean =>
    isExampleText(draft.texts[path] ?? "") && !sourceOf(draft, path);
  const next = Object.keys(draft.texts).filter(isExamples).reduce(withoutFile, draft);
  const ofExamples = Object.values(EXAMPLES).flatMap((example) =>
    listOf(example, "inputs").map((one) => JSON.stringify(one)),
  );
  const isOwn = (input: unknown): boolean =>
    !ofExamples.includes(JSON.stringify(input)) || Object.hasOwn(next.texts, String(input));
  return withFields(next, { inputs: listOf(next, "inputs").filter(isOwn) });
}

/** Removes the example's files, and marks its unchanged fields as inferred, so that the user's files determine them. */
function withoutExample(draft: Draft): Draft {
  const isExamples = (path: string): boolean =>
    Object.values(EXAMPLES).some(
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
export function withSetup(draft: Draft, line: string): Draft {
  const setup = listOf(draft, "setup").join("\n").trimEnd();
  return setup.includes(line)
    ? draft
    : withFields(draft, { setup: `${setup}\n${line}`.trimStart(), network: "*" });
}

/** Removes a file or folder that belongs to no `DraftSource` from the draft and from its task file. */
export function withoutFile(draft: Draft, name: string): Draft {
  const without = (path: string) => listOf(draft, path).filter((item) => item !== name);
  return {
    ...withFields(draft, { inputs: without("inputs"), envFile: without("envFile") }),
    texts: Object.fromEntries(Object.entries(draft.texts).filter(([path]) => path !== name)),
    files: draft.files.filter(({ path }) => topOf(path) !== name),
  };
}
