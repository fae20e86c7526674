/**
 * Finds added files that the command would ignore. It starts at the command, and follows each script or configuration that
 * is named on the way. Code can also compute a path, so the result is only ever a warning.
 */
import { SCRIPT_EXTENSION } from "@dekuper/project/command";
import type { TaskWarning } from "@dekuper/protocol";
import { allFilesOf, type Draft, firstPathSegment, sourceOf } from "./draft.ts";
import {
  commandOf,
  fieldOf,
  interactiveKindOfDraft,
  isFormEditable,
  lacksScript,
  listFieldOf,
  parseEnvField,
} from "./edit.ts";
import { isExampleText } from "./examples.ts";

export const UNUSED_FILE = "unused-file";

const CONFIGURATION_EXTENSION = /\.(ya?ml|toml|json|cfg|ini)$/;
const MAX_READ_BYTES = 2 ** 20;
const MAX_READ_FILES = 500;

/** Returns a warning for each added file or folder that nothing names. A project's own files are its author's business. */
export async function unusedFileWarningsOf(draft: Draft): Promise<TaskWarning[]> {
  const isUnread = draft.sources?.some((source) => source.isUnread);
  if (interactiveKindOfDraft(draft) || lacksScript(draft) || isUnread) return [];
  const unreached = Map.groupBy(allFilesOf(draft), ({ path }) =>
    sourceOf(draft, path)?.isProject ? "." : firstPathSegment(path),
  );
  const isAdded = (name: string): boolean =>
    name !== "." &&
    (sourceOf(draft, name) !== undefined || !Object.keys(draft.texts).map(firstPathSegment).includes(name));
  if (![...unreached.keys()].some(isAdded)) return [];

  // Iterating a set also visits what is added on the way.
  const mentions = new Set([".", ...namesInText(settingsTextOf(draft))]);
  for (const mention of mentions) {
    for (const name of namesMatching(draft, mention, unreached)) {
      const readable = (unreached.get(name) ?? []).filter(
        ({ path, blob }) =>
          (SCRIPT_EXTENSION.test(path) || CONFIGURATION_EXTENSION.test(path)) && blob.size <= MAX_READ_BYTES,
      );
      unreached.delete(name);
      for (const { path, blob } of readable.slice(0, MAX_READ_FILES)) {
        const text = await blob.text().catch(() => ""); // loading the task reports an unreadable file
        if (isExampleText(text)) continue; // the samples read no files
        for (const found of path.endsWith(".py") ? namesInPython(text) : namesInText(text))
          mentions.add(found);
      }
    }
  }
  return [...unreached.keys()].filter(isAdded).map((path) => ({
    kind: UNUSED_FILE,
    path,
    message: `The run may ignore ${path}: neither the command nor its code names it.`,
  }));
}

function settingsTextOf(draft: Draft): string {
  if (!isFormEditable(draft)) return draft.yaml;
  const command = commandOf(draft) || "python3 train.py"; // the default of the pytorch template
  // The sample script ignores its arguments and variables.
  const isSample = /^\S+ train\.py[^\n;&|]*$/.test(command) && isExampleText(draft.texts["train.py"] ?? "");
  return [
    isSample ? "train.py" : command,
    ...["setup", "onRestart", "envFile"].flatMap((path) => listFieldOf(draft, path)),
    ...parseEnvField(isSample ? [] : fieldOf(draft, "env")).map(([, value]) => `"${value}"`),
    // A generated setup names the package files in a comment.
    /^# Installs (.*)/m.exec(String(fieldOf(draft, "setup")))?.[1],
    draft.sweep,
  ].join("\n");
}

/** Returns the top-level names that a mention stands for: as a path, a module, a pattern or an input's destination. */
function namesMatching(draft: Draft, mention: string, among: ReadonlyMap<string, unknown>): string[] {
  if (/^[^*]*\*[^*]*\.\w+$/.test(mention)) {
    const [start = "", end = ""] = mention.split("*");
    return [...among.keys()].filter((name) => name.startsWith(start) && name.endsWith(end));
  }
  const renamed = listFieldOf(draft, "inputs")
    .map((input): { from?: unknown; to?: unknown } => Object(input))
    .flatMap(({ from, to }) =>
      to && String(to).split("/").includes(mention) ? firstPathSegment(String(from)) : [],
    );
  return [mention, `${mention}.py`, ...renamed].filter((name) => among.has(name));
}

const withoutComments = (text: string): string => text.replace(/(^|\s)#.*/g, "");

const quotedNamesIn = (text: string): string[] =>
  [...text.matchAll(/(["'])(.*?)\\?\1/g)].flatMap(([, , quoted = ""]) => quoted.split("/"));

function namesInText(whole: string): string[] {
  const text = withoutComments(whole);
  return [
    ...text.split(/[\s"'`\\/=,:;<>|&()[\]]+/),
    ...quotedNamesIn(text),
    ...(text.match(/(?<=-m )\w+/g) ?? []),
  ];
}

/** Only strings and imports count, because a variable called `data` does not read the folder of that name. */
function namesInPython(whole: string): string[] {
  const text = withoutComments(whole);
  const modules = [...text.matchAll(/^[ \t]*(?:from +(\w+)|import +(.+))/gm)].flatMap(
    ([, from, list = ""]) => from ?? list.split(",").map((one) => one.trim().replace(/\W.*/, "")),
  );
  return [...quotedNamesIn(text), ...modules];
}
