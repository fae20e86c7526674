/** Reads the indexes of a volume's snapshots from the nodes that store them. */
import type { Digest, TaskKey, TreeIndex } from "@dekuper/protocol";
import { type SpendingKey, taskKeyOf } from "../../model/keys.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { openTree, type SavedTree } from "../saved-tree.ts";
import type { Save, VolumePlace } from "./history.ts";
import { Merge } from "./merge.ts";

interface Reader {
  readonly key: SpendingKey;
  readonly links: Pick<PeerConnections, "get">;
}

/** The keys of an account, each with its connections. */
export interface Readers extends Reader {
  readonly otherKeys?: readonly Reader[] | undefined;
  readonly signal?: AbortSignal | undefined;
}

const EMPTY: TreeIndex = {
  version: 1,
  parts: [],
  files: [],
  links: [],
  folders: [],
  skipped: [],
  unnamed: 0,
};

const readerOf = (readers: Readers, { owner }: VolumePlace): Reader =>
  readers.otherKeys?.find(({ key }) => key.account.address === owner) ?? readers;

export const keyAt = (readers: Readers, place: VolumePlace): TaskKey =>
  taskKeyOf(readerOf(readers, place).key, place.id);

export const chunkAt = (readers: Readers, place: VolumePlace, name: Digest): Promise<Uint8Array> =>
  readerOf(readers, place).links.get(place.node, name, readers.signal);

/** Returns undefined for an empty snapshot. Throws `BLOB_NOT_FOUND` if its run has since replaced it with a newer one. */
export async function treeOf(readers: Readers, save: Save): Promise<SavedTree | undefined> {
  return (
    save.root && openTree(keyAt(readers, save), save.root, (name) => chunkAt(readers, save, name), save.node)
  );
}

export const indexOf = async (readers: Readers, save: Save): Promise<TreeIndex> =>
  (await treeOf(readers, save))?.index ?? EMPTY;

export async function mergeOf(readers: Readers, sides: readonly Save[]): Promise<Merge> {
  const merge = new Merge();
  for (const side of sides) merge.add(side, await indexOf(readers, side));
  return merge;
}
