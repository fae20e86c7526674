/** Reads the indexes of a volume's snapshots from the nodes that store them. */
import type { Digest, TaskKey, TreeIndex } from "@dekuper/protocol";
import { type SpendingKey, taskKeyOf } from "../../model/keys.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { openTree, type SavedTree } from "../saved-tree.ts";
import type { VolumeLocation, VolumeSnapshot } from "./history.ts";
import { VolumeMerger } from "./merge.ts";

interface VolumeReader {
  readonly key: SpendingKey;
  readonly links: Pick<PeerConnections, "get">;
}

/** The keys of an account, each with its connections. */
export interface VolumeReaders extends VolumeReader {
  readonly otherKeys?: readonly VolumeReader[] | undefined;
  readonly signal?: AbortSignal | undefined;
}

const EMPTY_INDEX: TreeIndex = {
  version: 1,
  parts: [],
  files: [],
  links: [],
  folders: [],
  skipped: [],
  unnamed: 0,
};

const readerOf = (readers: VolumeReaders, { owner }: VolumeLocation): VolumeReader =>
  readers.otherKeys?.find(({ key }) => key.account.address === owner) ?? readers;

export const volumeKeyAt = (readers: VolumeReaders, place: VolumeLocation): TaskKey =>
  taskKeyOf(readerOf(readers, place).key, place.id);

export const readVolumeChunk = (
  readers: VolumeReaders,
  place: VolumeLocation,
  name: Digest,
): Promise<Uint8Array> => readerOf(readers, place).links.get(place.node, name, readers.signal);

/** Returns undefined for an empty snapshot. Throws `BLOB_NOT_FOUND` if its run has since replaced it with a newer one. */
export async function readSnapshotTree(
  readers: VolumeReaders,
  save: VolumeSnapshot,
): Promise<SavedTree | undefined> {
  return (
    save.root &&
    openTree(volumeKeyAt(readers, save), save.root, (name) => readVolumeChunk(readers, save, name), save.node)
  );
}

export const readSnapshotIndex = async (readers: VolumeReaders, save: VolumeSnapshot): Promise<TreeIndex> =>
  (await readSnapshotTree(readers, save))?.index ?? EMPTY_INDEX;

export async function mergeHeads(
  readers: VolumeReaders,
  sides: readonly VolumeSnapshot[],
): Promise<VolumeMerger> {
  const merge = new VolumeMerger();
  for (const side of sides) merge.add(side, await readSnapshotIndex(readers, side));
  return merge;
}
