/**
 * Reads and edits the file trees that workers have saved. A tree is a set of encrypted chunks: the file contents, an index
 * that lists the files, and a root that points to the index. Contents are read only on demand, so a client can filter a
 * large snapshot and pass it to another node without downloading it.
 */

import {
  type Digest,
  openBundle,
  openIndex,
  openRoot,
  partOf,
  sealBundle,
  sealedSize,
  sealIndex,
  type TaskKey,
  type TreeFile,
  type TreeIndex,
  type TreePart,
} from "@dekuper/protocol";
import type { Address } from "viem";

/** The files that one worker has saved, as encrypted chunks that can be sent to a node. */
export interface SavedTree {
  readonly root: Digest;
  readonly index: TreeIndex;
  /** The chunks of the file contents, the index and the root. */
  readonly parts: readonly TreePart[];
}

/** The workers' trees, indexed by rank. A worker that saved nothing has no tree. */
export type SavedTrees = readonly (SavedTree | undefined)[];

/** A file, symlink or folder in a tree. */
export type TreeEntry = TreeIndex["files" | "links" | "folders"][number];

/** An entry, or the record that a command has deleted an input. */
export type SavedEntry = TreeEntry | Pick<TreeEntry, "path" | "work">;

type Entries = NonNullable<TreeIndex["shadowed"]> & Pick<TreeIndex, "shadowed" | "podOnly">;
type ChunkReader = (name: Digest) => Promise<Uint8Array>;

/** Files smaller than this may share a chunk. */
const SMALL_FILE_BYTES = 2 ** 20;

/** Returns all entries of a tree, including those that are restored but not delivered. */
export function entriesOf({
  files = [],
  links = [],
  folders = [],
  shadowed,
  podOnly,
}: Entries): readonly SavedEntry[] {
  const hidden = [shadowed, podOnly].flatMap((entries) => (entries ? entriesOf(entries) : []));
  return [...files, ...links, ...folders, ...hidden, ...(podOnly?.deleted ?? [])];
}

/**
 * Reads the file indexes of a bundle, but not the file contents. If `node` stores the bundle as a run's output, other
 * nodes can fetch the contents directly from it. Throws `BLOB_CORRUPT`.
 */
export async function openTrees(
  key: TaskKey,
  bundle: Digest,
  read: ChunkReader,
  node?: Address,
): Promise<SavedTrees> {
  const { workers } = await openBundle(key, await read(bundle));
  const trees: (SavedTree | undefined)[] = [];
  for (const { tree } of workers) trees.push(tree && (await openTree(key, tree, read, node)));
  return trees;
}

/** Like `openTrees`, but for a single tree. */
export async function openTree(
  key: TaskKey,
  root: Digest,
  read: ChunkReader,
  node?: Address,
): Promise<SavedTree> {
  const lists: TreePart[] = [];
  const readList: ChunkReader = async (name) => {
    const bytes = await read(name);
    lists.push({ name, size: bytes.length, seal: async () => bytes });
    return bytes;
  };
  const index = await openIndex(key, await openRoot(key, root, readList), readList);
  return { root, index, parts: [...contentChunksOf(index, read, node && { node, tree: root }), ...lists] };
}

/** Returns the chunks that hold the contents of a tree's files. */
export function contentChunksOf(index: TreeIndex, read: ChunkReader, at?: TreePart["at"]): TreePart[] {
  const used = new Map<number, { readonly end: number; readonly isShared: boolean }>();
  for (const file of filesOf(index))
    for (const [part, offset, length] of file.parts)
      used.set(part, {
        end: Math.max(used.get(part)?.end ?? 0, offset + length),
        isShared: file.size < SMALL_FILE_BYTES,
      });
  return [...used].map(([number, { end, isShared }]) => {
    const name = index.parts[number] as Digest;
    // The size of a shared chunk is an estimate, because the chunk may end with a file that has been removed from the tree.
    return { name, size: sealedSize(end), isEstimate: isShared, seal: () => read(name), ...(at && { at }) };
  });
}

export const filesOf = ({ files = [], shadowed }: Entries): TreeFile[] => [
  ...files,
  ...(shadowed?.files ?? []),
];

/** Builds a new tree from the entries that `change` returns, without reading any file contents. */
export async function mapTreeEntries(
  key: TaskKey,
  { index, parts }: SavedTree,
  change: <Entry extends SavedEntry>(entry: Entry) => Entry | undefined,
): Promise<SavedTree | undefined> {
  const changeAll = <Entry extends SavedEntry>(entries: readonly Entry[] = []) =>
    entries.flatMap((entry) => change(entry) ?? []);
  const changed = ({ files, links, folders }: Entries) => ({
    files: changeAll(files),
    links: changeAll(links),
    folders: changeAll(folders),
  });
  const { shadowed, podOnly } = index;
  const kept = {
    ...changed(index),
    shadowed: shadowed && changed(shadowed),
    ...(podOnly && {
      podOnly: {
        ...podOnly,
        links: changeAll(podOnly.links),
        folders: changeAll(podOnly.folders),
        deleted: changeAll(podOnly.deleted),
      },
    }),
  };
  if (entriesOf(kept).length === 0) return undefined;
  const byName = new Map(parts.map((part) => [part.name, part]));
  const used = new Set(filesOf(kept).flatMap((file) => file.parts.map(([part]) => part)));
  const numbers = new Map([...used].map((part, number) => [part, number]));
  const contents = [...used].map((part) => byName.get(index.parts[part] as Digest) as TreePart);
  const renumbered = (file: TreeFile): TreeFile => ({
    ...file,
    parts: file.parts.map(([part, offset, length]) => [numbers.get(part) as number, offset, length]),
  });
  const next: TreeIndex = {
    version: 1,
    parts: contents.map(({ name }) => name),
    ...kept,
    skipped: [],
    unnamed: 0,
    files: kept.files.map(renumbered),
    shadowed: kept.shadowed && { ...kept.shadowed, files: kept.shadowed.files.map(renumbered) },
  };
  const sealed = await sealIndex(key, next);
  return { root: sealed.root, index: next, parts: [...contents, ...sealed.parts.map(partOf)] };
}

/** Builds an encrypted bundle of trees. `parts` includes the bundle's own chunk. Returns undefined if there are no trees. */
export async function bundleOf(
  key: TaskKey,
  trees: SavedTrees,
): Promise<{ readonly digest: Digest; readonly parts: readonly TreePart[] } | undefined> {
  if (!trees.some(Boolean)) return undefined;
  const bundle = await sealBundle(
    key,
    Array.from(trees, (tree) => (tree === undefined ? {} : { tree: tree.root })),
  );
  return { digest: bundle.name, parts: [...trees.flatMap((tree) => tree?.parts ?? []), partOf(bundle)] };
}
