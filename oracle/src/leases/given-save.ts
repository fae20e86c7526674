import { type Digest, isDekuperError } from "@dekuper/protocol";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import {
  inputPinPrefix,
  isUploadPin,
  savedPinPrefixOfKind,
  workerRankOfPin,
} from "../storage/chunks/pins.ts";
import type { EarlierAttemptSave, LeaseRecord, StoredBundle } from "../storage/journal/leases.ts";
import { TaskDataStore } from "./task-data.ts";

/** How long a run is assumed to have worked before the snapshot that it resumes from, if the client does not say. */
const ASSUMED_RUNTIME_SECONDS = 3_600;

/**
 * Pins the snapshot that a lease started from as if the lease had taken it, so that the consumer can still download it
 * after the script overwrites the files. No data is copied. Returns undefined if there is no such snapshot. `now` is in
 * Unix seconds.
 */
export async function retainInitialSnapshot(
  blobs: BlobStore,
  lease: LeaseRecord,
  now: number,
): Promise<EarlierAttemptSave | undefined> {
  const { key, envelope } = lease;
  if (key === undefined) return undefined;
  const uploads = (await blobs.pins(inputPinPrefix(lease))).map(({ name }) => name).filter(isUploadPin);
  const ranked = uploads.filter((pin) => workerRankOfPin(pin) !== undefined);
  const kept: { checkpoint?: StoredBundle; output?: StoredBundle } = {};
  for (const folder of ["checkpoint", "output"] as const) {
    const digest: Digest | undefined = key[folder];
    const trees = digest && (await new TaskDataStore(blobs).treesOf(digest, key).catch(ignoreBlobNotFound));
    if (digest === undefined || trees === undefined) continue;
    const pin = savedPinPrefixOfKind(lease, folder) + digest;
    // Snapshot chunks are uploaded per rank, separately from the inputs, unless the snapshot has more workers than this lease.
    const from = ranked.length > 0 && trees.length <= envelope.workers ? ranked : uploads;
    // A consumer could list other consumers' chunks as its own uploads, and must not gain read access to them.
    await blobs.addSalted(pin, from, key.salt);
    await blobs.add(pin, [digest]);
    await blobs.sync(pin);
    kept[folder] = {
      digest,
      size: kept.checkpoint ? 0 : await blobs.bytesOf([pin]),
      takenAt: now,
      trees: [],
    };
  }
  if ((kept.checkpoint ?? kept.output) === undefined) return undefined;
  return { attempt: 0, ...kept, seconds: ASSUMED_RUNTIME_SECONDS, ...key.reached };
}

function ignoreBlobNotFound(error: unknown): undefined {
  if (!isDekuperError(error, "BLOB_NOT_FOUND")) throw error;
}
