/**
 * A sink cannot hold everything that a script sees in its pod, such as ctimes, hard links, deleted inputs and symlinks that
 * lead outside. So each worker's index is stored with its files, and a restart from the sink takes only the contents from
 * those files.
 */

import type { SourceFile, TreeFile, TreeIndex } from "@dekuper/protocol";
import { decodeIndex, PRIVATE_TREE_PREFIX } from "@dekuper/protocol";

/** The path of the copy among a worker's shadowed files. `layoutOf` places no entry of a tree there. */
export const INDEX_COPY_PATH = `${PRIVATE_TREE_PREFIX}index.json`;

const TOP_OF_PRIVATE_FOLDER = /^[^/]+\/[^/]+$/;

/** Tells whether a shadowed file is empty and lies directly in `~` or `/tmp`. Only the index's copy has such lock files. */
export const isMarkerFile = ({ path, size }: TreeFile): boolean =>
  size === 0 &&
  path.startsWith(PRIVATE_TREE_PREFIX) &&
  TOP_OF_PRIVATE_FOLDER.test(path.slice(PRIVATE_TREE_PREFIX.length));

/** Tells whether an index has more than a sink can hold. */
export function hasPodDetails({ files, links, folders, shadowed = {}, podOnly }: TreeIndex): boolean {
  const lists = [files, links, folders, ...Object.values(shadowed)];
  return podOnly !== undefined || lists.some((list) => list?.some(({ nanos, ctime }) => nanos ?? ctime));
}

/** Returns the index that `copy` holds, with the file contents of `rebuilt`. Throws `BLOB_CORRUPT`. */
export async function applyIndexCopy(copy: SourceFile, rebuilt: TreeIndex): Promise<TreeIndex> {
  const saved = decodeIndex(await copy.read(0, copy.size));
  let isComplete = true;
  const withContents = (described: readonly TreeFile[] = [], found: readonly TreeFile[] = []) => {
    const byPath = new Map(described.map((file) => [file.path, file]));
    isComplete &&= found.length === described.length;
    return found.map((file) => ({ ...(byPath.get(file.path) ?? file), size: file.size, parts: file.parts }));
  };
  const files = withContents(saved.files, rebuilt.files);
  const markers = saved.shadowed?.files?.filter(isMarkerFile) ?? [];
  const shadowedFiles = withContents(saved.shadowed?.files, [...(rebuilt.shadowed?.files ?? []), ...markers]);
  return {
    ...rebuilt,
    files,
    links: saved.links,
    folders: saved.folders,
    ...(saved.shadowed && { shadowed: { ...saved.shadowed, files: shadowedFiles } }),
    // A missing file may be a renamed input, which must then return under its old name.
    ...(saved.podOnly && { podOnly: isComplete ? saved.podOnly : { ...saved.podOnly, deleted: [] } }),
  };
}
