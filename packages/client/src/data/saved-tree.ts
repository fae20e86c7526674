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

/** What one worker has saved, in sealed parts that can be sent to a node. */
export interface SavedTree {
  readonly root: Digest;
  readonly index: TreeIndex;
  /** Contents, index and root. */
  readonly parts: readonly TreePart[];
}

/** By rank. A worker that saved nothing has no tree. */
export type SavedTrees = readonly (SavedTree | undefined)[];

/** A file, link or folder of a tree. */
export type TreeEntry = TreeIndex["files" | "links" | "folders"][number];

type Entries = NonNullable<TreeIndex["shadowed"]> & Pick<TreeIndex, "shadowed">;
type Read = (name: Digest) => Promise<Uint8Array>;

/** Files below this size may share a part, in bytes. */
const MAX_SHARED_BYTES = 2 ** 20;

/** Returns all entries of a tree, also the shadowed ones. */
export function entriesOf({ files = [], links = [], folders = [], shadowed }: Entries): readonly TreeEntry[] {
  return [...files, ...links, ...folders, ...(shadowed ? entriesOf(shadowed) : [])];
}

/**
 * Reads the lists of a bundle's files, but not their contents. `node` has the bundle as a run's output, so other nodes can
 * get the contents there. Throws `BLOB_CORRUPT`.
 */
export async function openTrees(
  key: TaskKey,
  bundle: Digest,
  read: Read,
  node?: Address,
): Promise<SavedTrees> {
  const { workers } = await openBundle(key, await read(bundle));
  const trees: (SavedTree | undefined)[] = [];
  for (const { tree } of workers) trees.push(tree && (await openTree(key, tree, read, node)));
  return trees;
}

/** `openTrees` for one tree. */
export async function openTree(key: TaskKey, root: Digest, read: Read, node?: Address): Promise<SavedTree> {
  const lists: TreePart[] = [];
  const readList: Read = async (name) => {
    const bytes = await read(name);
    lists.push({ name, size: bytes.length, seal: async () => bytes });
    return bytes;
  };
  const index = await openIndex(key, await openRoot(key, root, readList), readList);
  return { root, index, parts: [...contentsOf(index, read, node && { node, tree: root }), ...lists] };
}

/** Returns the parts that hold the contents of a tree's files. */
export function contentsOf(index: TreeIndex, read: Read, at?: TreePart["at"]): TreePart[] {
  const used = new Map<number, { readonly end: number; readonly isShared: boolean }>();
  for (const file of filesOf(index))
    for (const [part, offset, length] of file.parts)
      used.set(part, {
        end: Math.max(used.get(part)?.end ?? 0, offset + length),
        isShared: file.size < MAX_SHARED_BYTES,
      });
  return [...used].map(([number, { end, isShared }]) => {
    const name = index.parts[number] as Digest;
    // A part that small files share may end with one that the tree does not have any more.
    return { name, size: sealedSize(end), isEstimate: isShared, seal: () => read(name), ...(at && { at }) };
  });
}

const filesOf = ({ files = [], shadowed }: Entries) => [...files, ...(shadowed?.files ?? [])];

/** Makes a tree of the entries that `change` returns. Reads no contents. */
export async function changeTree(
  key: TaskKey,
  { index, parts }: SavedTree,
  change: <Entry extends TreeEntry>(entry: Entry) => Entry | undefined,
): Promise<SavedTree | undefined> {
  const changed = ({ files = [], links = [], folders = [] }: Entries) => ({
    files: files.flatMap((entry) => change(entry) ?? []),
    links: links.flatMap((entry) => change(entry) ?? []),
    folders: folders.flatMap((entry) => change(entry) ?? []),
  });
  const kept = { ...changed(index), shadowed: index.shadowed && changed(index.shadowed) };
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

/** Seals a bundle of trees. `parts` has the bundle too. Returns undefined if there is no tree. */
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
