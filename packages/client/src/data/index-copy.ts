/**
 * A sink cannot hold everything that a script sees in its pod, such as ctimes, hard links, deleted inputs and symlinks that
 * lead outside. So each worker's index is stored with its files, and a restart from the sink takes only the contents from
 * those files.
 */

import type { Digest, SourceFile, TreeFile, TreeIndex } from "@dekuper/protocol";
import { decodeIndex, PRIVATE_TREE_PREFIX, streamJsonBytes } from "@dekuper/protocol/internal";
import type { ResultSink } from "./sink.ts";

/** The path of the copy among a worker's shadowed files. `layoutOf` places no entry of a tree there. */
export const INDEX_COPY_PATH = `${PRIVATE_TREE_PREFIX}index.json`;

/** Adds a worker's index to the version that a sink is receiving, below the folder of that worker's shadowed files. */
export async function writeIndexCopy(
  sink: ResultSink,
  folder: string,
  { rank, root, index }: { readonly rank: number; readonly root: Digest; readonly index: TreeIndex },
): Promise<void> {
  const file = { path: folder + INDEX_COPY_PATH, mode: 0o600, mtime: 0, content: root, origin: { rank } };
  if (!hasPodDetails(index) || (await sink.has(file))) return;
  const to = await sink.file(file);
  try {
    for (const piece of streamJsonBytes(index)) await to.write(piece);
  } catch (error) {
    await to.abort();
    throw error;
  }
  await to.close();
}

function hasPodDetails({ files, links, folders, shadowed = {}, podOnly }: TreeIndex): boolean {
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
  const shadowedFiles = withContents(saved.shadowed?.files, rebuilt.shadowed?.files);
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
