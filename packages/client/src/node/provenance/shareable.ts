/**
 * Decides which of a run's files its result folder may carry. People pass such folders on, so they get the project's code, and
 * nothing that the user keeps out of it: no ignored file, nothing from outside the project, and no uncommitted data.
 */

import { basename, dirname, join } from "node:path";
import { isWithin } from "@dekuper/protocol/host";
import { getOrCreate } from "../../base/cached.ts";
import type { WrittenTask } from "../../model/provenance.ts";
import { dekuperRules, IgnoreFileStack } from "../../task/inputs/ignore-rules.ts";
import { localFileSystem } from "../inputs/disk.ts";
import { fieldsOf, openCheckout, unlessGitError } from "../inputs/git-head.ts";
import { findGitRoot, readGitSettings } from "../inputs/git-settings.ts";
import { pathInCheckout } from "../inputs/git-state.ts";
import { rootOf } from "../repository.ts";

/** No commit vouches for an untracked file, so it must be a program or its settings. Any other kind may be data. */
const CODE_NAME =
  /\.(py[ix]?|ipynb|(ba|z)?sh|sbatch|slurm|[ch](c|pp)?|cuh?|rs|go|jl|r|lua|js|ts)$|^(Make|Docker)file$/i;
const SETTINGS_NAME =
  /\.(ya?ml|toml|cfg|conf|ini|gin|lock)$|(requirements|constraints).*\.(txt|in)$|config.*\.json$|^\.(python-version|gitkeep|\w+ignore)$|^(readme|license)(\.\w+)?$/i;

/** Returns those of the real `paths` that belong to the code of the project at `root`. */
export async function findShareable(root: string, paths: readonly string[]): Promise<Set<string>> {
  const [tracking, isIgnored] = await Promise.all([readTracking(root), ignoreMatcherOf(root)]);
  const shareable = new Set<string>();
  for (const path of paths.filter((one) => isWithin(one, root))) {
    const [tag, name] = [tracking.get(pathInCheckout(root, path)), basename(path)];
    // Any other tag means that git was told to overlook the file's edits, as people do for a local password.
    const isCode = tag === undefined ? CODE_NAME.test(name) || SETTINGS_NAME.test(name) : "HM".includes(tag);
    if (isCode && !(await isIgnored(path))) shareable.add(path);
  }
  return shareable;
}

/** Returns what a run's record must know to keep private what the task in `folder` takes from its project. */
export async function readPrivacy(
  folder: string,
  envFiles: { readonly paths: readonly string[]; readonly values: object },
): Promise<Pick<WrittenTask, "projectRoot" | "privateVariables">> {
  const [projectRoot, paths] = [rootOf(folder), new Set(envFiles.paths)];
  const isPrivate = paths.size > 0 && (await findShareable(projectRoot, [...paths])).size < paths.size;
  return { projectRoot, ...(isPrivate && { privateVariables: Object.keys(envFiles.values) }) };
}

/** Returns the tag that `git ls-files -v` gives each tracked file. Without git, no file is tracked. */
async function readTracking(root: string): Promise<Map<string, string>> {
  const listing = ["ls-files", "-z", "-v", "--cached", "--recurse-submodules"];
  const lines = fieldsOf((await openCheckout(root).git(listing).catch(unlessGitError)) ?? "");
  return new Map(lines.map((line) => [line.slice(2), line.slice(0, 1)]));
}

/** Goes by the rules alone, because a committed file that matches one can still have private edits. */
async function ignoreMatcherOf(root: string): Promise<(path: string) => Promise<boolean>> {
  const top = await findGitRoot(root);
  const { ruleFiles = [], ignoresCase = false } = top === undefined ? {} : await readGitSettings(top);
  let git = new IgnoreFileStack(localFileSystem, ".gitignore", ignoresCase);
  for (const path of ruleFiles) git = await git.withFile(path, top ?? root);

  /** Undefined for a folder that is ignored as a whole. */
  type FolderRules = Promise<readonly IgnoreFileStack[] | undefined>;
  const enter = (stacks: readonly IgnoreFileStack[], folder: string): FolderRules =>
    Promise.all(stacks.map((stack) => stack.withFile(join(folder, stack.name), folder)));
  const known = new Map([[root, enter([git, dekuperRules(localFileSystem)], root)]]);
  const rulesIn = (folder: string): FolderRules =>
    getOrCreate(known, folder, async () => {
      const above = await rulesIn(dirname(folder));
      return above?.every((stack) => !stack.ignores(folder, true)) ? enter(above, folder) : undefined;
    });
  return async (path) => (await rulesIn(dirname(path)))?.some((stack) => stack.ignores(path, false)) ?? true;
}
