/** Dates the script's newest save within a snapshot, which tells a new save from a snapshot in which only logs have grown. */
import {
  type Digest,
  isDekuperError,
  lastWriteOf,
  stateFilesOf,
  type TaskKey,
  type TreeFile,
} from "@dekuper/protocol";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import { type ConsumerLease, savedPinPrefix } from "../storage/chunks/pins.ts";
import type { StoredBundle, StoredSnapshot } from "../storage/journal/leases.ts";
import { firstIndexesOf } from "./stored-indexes.ts";

/** Parsing blocks the event loop, so only this much of a folder's file indexes is read. That is about 15,000 files. */
const MAX_INDEX_BYTES = 2 * 2 ** 20;

/** Returns when the save was written, in Unix milliseconds, or undefined if there is none or that is unknown. */
export async function saveTimeOf(
  lease: ConsumerLease,
  { checkpoint, output }: Pick<StoredSnapshot, "checkpoint" | "output">,
  key: TaskKey,
  blobs: Pick<BlobStore, "add" | "read" | "drop">,
): Promise<number | undefined> {
  // A read through the snapshot's own pins would suggest that a slow client has moved on to it: see `BundleCopier`.
  const pin = `${savedPinPrefix(lease)}indexes`;
  const read = async (name: Digest): Promise<Uint8Array> => {
    await blobs.add(pin, [name]);
    return blobs.read(name, { prefix: pin });
  };
  try {
    for (const bundle of [checkpoint, output]) {
      const files = stateFilesOf(await firstFilesOf(bundle, key, read));
      if (files.length > 0) return lastWriteOf(files);
    }
  } catch (error) {
    // The client reports an unreadable index when it downloads the snapshot.
    if (!isDekuperError(error)) throw error;
  } finally {
    await blobs.drop([pin]);
  }
  return undefined;
}

/** Returns the files of as many workers as the limit allows. */
async function firstFilesOf(
  bundle: StoredBundle | undefined,
  key: TaskKey,
  read: (name: Digest) => Promise<Uint8Array>,
): Promise<TreeFile[]> {
  const indexes = await firstIndexesOf(bundle?.trees, key, read, MAX_INDEX_BYTES);
  return indexes.flatMap(({ files, shadowed }) => [...files, ...(shadowed?.files ?? [])]);
}
