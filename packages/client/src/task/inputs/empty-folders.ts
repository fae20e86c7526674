/** Folders that git ignores exist in the task, empty, because scripts save into them. */

import { pathProblem } from "@dekuper/protocol";
import { below, parentsOf } from "../../base/paths.ts";
import type { FolderListing, ProjectFileSystem } from "./file-system.ts";
import { isKeyPath } from "./key-files.ts";
import type { Layout } from "./layout.ts";
import type { LeftOut } from "./walk.ts";

/** Levels of an ignored folder that exist, with itself. */
const EMPTY_LEVELS = 3;
/** A folder with more subfolders holds a data set or many runs. It gets none of them. */
const MAX_SUBFOLDERS = 32;
/** Maximum number of empty folders in a task. */
export const MAX_EMPTY = 1_000;
const MODE = 0o755;

/** A tool would take the empty shell of its own folder for the whole, and Python would import `wandb` from it. */
const OF_A_TOOL =
  /^(\.?venv|\.env|node_modules|__pycache__|site-packages|build|dist|wandb|.+\.(egg|dist)-info|\.(git|dekuper|eggs|tox|nox|idea|vscode|pixi|conda|ipynb_checkpoints|\w+_cache))$/;
/** Entries of an environment, a repository, a Python package, or a result. */
const MARKS = ["pyvenv.cfg", "conda-meta", ".git", "__init__.py", ".dekuper"];
/** A script would resume from an empty `checkpoint-500`. And each run at home would change the inputs. */
const OF_ONE_RUN = /^\d+$|\d{6}|\d\d-\d\d-\d\d|(checkpoint|ckpt|step|epoch|iter|version)[-_=]?\d+$/i;

/** How many entries to read of one folder, which may have millions, and of all folders below an ignored one. */
const MAX_ENTRIES = 1_024;
const MAX_ENTRIES_BELOW = 16_384;

/** Returns the paths of the empty folders that replace what git ignores. It does not look behind symlinks. */
export async function placeholdersFor(
  fs: ProjectFileSystem,
  excluded: readonly LeftOut[],
): Promise<string[]> {
  const ignored = excluded.filter(({ isIgnored, isFolder, isLink }) => isIgnored && (isFolder || isLink));
  const paths: string[] = [];
  for (const { path, absolute, isLink } of ignored.slice(0, MAX_EMPTY)) {
    let read = 0;
    const list = async (inner: string): Promise<FolderListing | undefined> => {
      if (read > MAX_ENTRIES_BELOW || pathProblem(inner) !== undefined) return undefined;
      const entries = await fs
        .peek(fs.path.join(absolute, inner.slice(path.length + 1)), MAX_ENTRIES)
        .catch(() => undefined);
      read += entries?.length ?? 0;
      return entries;
    };
    paths.push(...(await emptyFoldersOf(path, list, isLink ? 1 : EMPTY_LEVELS)));
  }
  return paths;
}

/** Returns the paths that stand for an ignored folder: its own and those below it. `list` gives undefined for what it cannot read. */
async function emptyFoldersOf(
  path: string,
  list: (path: string) => Promise<FolderListing | undefined>,
  levels = EMPTY_LEVELS,
): Promise<string[]> {
  const name = path.slice(path.lastIndexOf("/") + 1);
  if (OF_A_TOOL.test(name) || OF_ONE_RUN.test(name) || isKeyPath(path, true)) return [];
  const entries = await list(path);
  if (entries === undefined || entries.some((entry) => MARKS.includes(entry.name))) return [];
  const names = entries.flatMap((entry) => (entry.isFolder ? entry.name : [])).sort();
  const paths = [path];
  if (levels > 1 && names.length <= MAX_SUBFOLDERS)
    for (const child of names) paths.push(...(await emptyFoldersOf(below(path, child), list, levels - 1)));
  return paths;
}

/** Adds empty folders where no input is, the highest ones first. `remote`: places of the inputs that the provider fetches. */
export function withEmptyFolders(
  layout: Layout,
  paths: readonly string[],
  remote: readonly string[],
): Layout {
  if (paths.length === 0) return layout;
  const { files, links, folders } = layout;
  const wanted = new Set(
    paths.toSorted((one, other) => parentsOf(one).length - parentsOf(other).length).slice(0, MAX_EMPTY),
  );
  const above = new Set([...wanted].flatMap(parentsOf));
  const taken = new Set(remote);
  for (const entries of [files, links])
    for (const { path } of entries) if (wanted.has(path) || above.has(path)) taken.add(path);
  for (const { path } of folders) wanted.delete(path);
  const free = [...wanted].filter((path) => ![...parentsOf(path), path].some((one) => taken.has(one)));
  return {
    ...layout,
    // Each folder comes after those in it.
    folders: [...free.reverse().map((path) => ({ path, mode: MODE })), ...folders],
    asReleased: layout.asReleased ?? { files, links, folders },
  };
}
