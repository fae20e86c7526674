import { type Digest, isDekuperError } from "@dekuper/protocol";
import type { EarlierSave, LeaseRecord, StoredBundle } from "../journal/leases.ts";
import type { BlobStore } from "../store/blob-store.ts";
import { givenTo, isUpload, rankOf, savedAs } from "../store/pins.ts";
import { Material } from "./material.ts";

/** How long a run counts as having worked on its save, if its client does not say. In seconds. */
const UNKNOWN_SECONDS = 3_600;

/**
 * Keeps the save that a lease was started from like its own, so that the consumer can fetch it after the script has overwritten it.
 * Returns undefined if there is none. It copies no bytes. `now` is Unix time.
 */
export async function keepGiven(
  blobs: BlobStore,
  lease: LeaseRecord,
  now: number,
): Promise<EarlierSave | undefined> {
  const { key, envelope } = lease;
  if (key === undefined) return undefined;
  const uploads = (await blobs.pins(givenTo(lease))).map(({ name }) => name).filter(isUpload);
  const ranked = uploads.filter((pin) => rankOf(pin) !== undefined);
  const kept: { checkpoint?: StoredBundle; output?: StoredBundle } = {};
  for (const folder of ["checkpoint", "output"] as const) {
    const digest: Digest | undefined = key[folder];
    const trees = digest && (await new Material(blobs).treesOf(digest, key).catch(unlessAbsent));
    if (digest === undefined || trees === undefined) continue;
    const pin = savedAs(lease, folder) + digest;
    // Saved parts come for their workers, apart from the inputs, unless the client is old or has saved for more workers.
    const from = ranked.length > 0 && trees.length <= envelope.workers ? ranked : uploads;
    // A consumer can name other consumers' parts as its uploads, and must not get to read those.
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
  return { attempt: 0, ...kept, seconds: UNKNOWN_SECONDS, ...key.reached };
}

function unlessAbsent(error: unknown): undefined {
  if (!isDekuperError(error, "BLOB_NOT_FOUND")) throw error;
}
