import { entriesOf, mapTreeEntries, type SavedTrees } from "../../../data/saved-tree.ts";
import { hasFirstFormatSaves } from "../../../model/older-formats/save-format.ts";
import type { PreparedTask } from "../../../task/task.ts";
import type { SavedWork } from "../find-saved.ts";

const OUTPUT_DIR_PATTERN = /(?<![\w.}/-])\/output\b|\bDEKUPER_OUTPUT_DIR\b/;
/** The inputs to search for mentions of /output: scripts and configuration files of up to `MAX_BYTES`. */
const SCRIPT_OR_CONFIG_PATTERN =
  /(^|\/)[^./]+$|\.(py|ipynb|sh|bash|js|mjs|ts|r|jl|ya?ml|json|toml|ini|cfg|conf|gin)$/i;
const MAX_BYTES = 2 ** 20;
const MAX_FILES = 2_000;

/**
 * Guesses whether saved files came from the working folder or /output, which the agent of release 0.1.0 does not record. A
 * task that never mentions /output is assumed to have used its working folder. Otherwise, all files are restored to
 * /output and `isUnsure` is set.
 */
export async function guessOriginalFolders(
  { run, key, outputs }: SavedWork,
  task: Pick<PreparedTask, "spec" | "inputs">,
): Promise<{ readonly outputs: SavedTrees; readonly isUnsure: boolean }> {
  const entries = outputs.flatMap((tree) => (tree ? entriesOf(tree.index) : []));
  if (!hasFirstFormatSaves(run) || entries.length === 0 || entries.some(({ work }) => work))
    return { outputs, isUnsure: false };
  if (await mentionsOutputDir(task)) return { outputs, isUnsure: true };
  const marked = outputs.map(
    (tree) => tree && mapTreeEntries(key, tree, (entry) => ({ ...entry, work: true })),
  );
  return { outputs: await Promise.all(marked), isUnsure: false };
}

async function mentionsOutputDir({ spec, inputs }: Pick<PreparedTask, "spec" | "inputs">): Promise<boolean> {
  const texts = [...spec.command, spec.setup ?? "", ...Object.values(spec.env)];
  if (texts.some((text) => OUTPUT_DIR_PATTERN.test(text))) return true;
  const scripts = (inputs?.files ?? []).filter(
    ({ path, size }) => size <= MAX_BYTES && SCRIPT_OR_CONFIG_PATTERN.test(path),
  );
  for (const file of scripts.slice(0, MAX_FILES))
    if (OUTPUT_DIR_PATTERN.test(new TextDecoder().decode(await file.read(0, file.size)))) return true;
  return false;
}
