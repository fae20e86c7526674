/** Recreates git-ignored folders as empty folders in the pod, because scripts expect to be able to save files there. */

import { below, parentsOf } from "@dekuper/project/files";
import { isKeyPath } from "@dekuper/project/secrets";
import { pathProblem } from "@dekuper/protocol";
import type { FolderListing, ProjectFileSystem } from "./file-system.ts";
import type { InputLayout } from "./layout.ts";
import type { ExcludedEntry } from "./walk.ts";

/** How many levels of an ignored folder to recreate, counting the folder itself. */
const MAX_EMPTY_FOLDER_DEPTH = 3;
/** A folder with more subfolders than this probably holds a dataset or many runs, so none of them are recreated. */
const MAX_SUBFOLDERS = 32;
/** Maximum number of empty folders in a task. */
export const MAX_EMPTY_FOLDERS = 1_000;
const FOLDER_MODE = 0o755;

/**
 * Folders owned by tools are skipped: a tool would mistake an empty one for a valid one, and `wandb` would shadow the
 * package.
 */
export const TOOL_FOLDER_NAME =
  /^(\.?venv|\.env|node_modules|__pycache__|site-packages|build|dist|wandb|.+\.(egg|dist)-info|\.(git|dekuper|eggs|tox|nox|idea|vscode|pixi|conda|ipynb_checkpoints|\w+_cache))$/;
/** Entries that identify a folder as a virtual environment, a repository, a Python package or a run's result. */
const MARKER_FILES = ["pyvenv.cfg", "conda-meta", ".git", "__init__.py", ".dekuper"];
/**
 * Folders created by a single run are skipped. A script would try to resume from an empty `checkpoint-500`, and every
 * local run would change the task's inputs.
 */
const PER_RUN_FOLDER_NAME = /^\d+$|\d{6}|\d\d-\d\d-\d\d|(checkpoint|ckpt|step|epoch|iter|version)[-_=]?\d+$/i;

/** Limits on the entries read from one folder, which may have millions, and from the whole tree under an ignored folder. */
const MAX_ENTRIES = 1_024;
const MAX_ENTRIES_PER_TREE = 16_384;

/** Returns the paths of the empty folders to create in place of git-ignored ones. Does not descend into symlinks. */
export async function placeholdersFor(
  fs: ProjectFileSystem,
  excluded: readonly ExcludedEntry[],
): Promise<string[]> {
  const ignored = excluded.filter(({ isIgnored, isFolder, isLink }) => isIgnored && (isFolder || isLink));
  const paths: string[] = [];
  for (const { path, absolute, isLink } of ignored.slice(0, MAX_EMPTY_FOLDERS)) {
    let read = 0;
    const list = async (inner: string): Promise<FolderListing | undefined> => {
      if (read > MAX_ENTRIES_PER_TREE || pathProblem(inner) !== undefined) return undefined;
      const entries = await fs
        .peek(fs.path.join(absolute, inner.slice(path.length + 1)), MAX_ENTRIES)
        .catch(() => undefined);
      read += entries?.length ?? 0;
      return entries;
    };
    paths.push(...(await emptyFoldersOf(path, list, isLink ? 1 : MAX_EMPTY_FOLDER_DEPTH)));
  }
  return paths;
}

/** Returns an ignored folder's path and the subfolders to recreate. `list` returns undefined for an unreadable folder. */
async function emptyFoldersOf(
  path: string,
  list: (path: string) => Promise<FolderListing | undefined>,
  levels = MAX_EMPTY_FOLDER_DEPTH,
): Promise<string[]> {
  const name = path.slice(path.lastIndexOf("/") + 1);
  if (TOOL_FOLDER_NAME.test(name) || PER_RUN_FOLDER_NAME.test(name) || isKeyPath(path, true)) return [];
  const entries = await list(path);
  if (entries === undefined || entries.some((entry) => MARKER_FILES.includes(entry.name))) return [];
  const names = entries.flatMap((entry) => (entry.isFolder ? entry.name : [])).sort();
  const paths = [path];
  if (levels > 1 && names.length <= MAX_SUBFOLDERS)
    for (const child of names) paths.push(...(await emptyFoldersOf(below(path, child), list, levels - 1)));
  return paths;
}

/**
 * Adds the empty folders that do not collide with an input, preferring shallow ones. `remote` lists the destination paths
 * of the inputs that the provider downloads.
 */
export function withEmptyFolders(
  layout: InputLayout,
  paths: readonly string[],
  remote: readonly string[],
): InputLayout {
  if (paths.length === 0) return layout;
  const { files, links, folders } = layout;
  const wanted = new Set(
    paths
      .toSorted((one, other) => parentsOf(one).length - parentsOf(other).length)
      .slice(0, MAX_EMPTY_FOLDERS),
  );
  const above = new Set([...wanted].flatMap(parentsOf));
  const taken = new Set(remote);
  for (const entries of [files, links])
    for (const { path } of entries) if (wanted.has(path) || above.has(path)) taken.add(path);
  for (const { path } of folders) wanted.delete(path);
  const free = [...wanted].filter((path) => ![...parentsOf(path), path].some((one) => taken.has(one)));
  return {
    ...layout,
    // Each folder is listed after its subfolders.
    folders: [...free.reverse().map((path) => ({ path, mode: FOLDER_MODE })), ...folders],
  };
}
