/**
 * The format of checkpoints in a consumer's bucket (see docs/internals/supervisor.md). The node has no bucket credentials,
 * only presigned URLs for a fixed set of numbered objects, called *slots*. It fills them with *packs* of encrypted chunks,
 * and then writes a manifest that says where each chunk is.
 */

import { z } from "zod";
import { count, hex32, unixSeconds } from "../base/codecs.ts";
import { MAX_SEALED_BYTES } from "../sealed/task-key.ts";
import { bundleInfoSchema, snapshotInfoSchema } from "./run-status.ts";

export const BUCKET_SLOTS = 512;
/** The maximum number of slots (numbered bucket objects). */
export const MAX_BUCKET_SLOTS = 8_192;
/** The first two slots hold the manifests of the last two saves. The other slots hold packs, which are concatenated encrypted chunks. */
export const MANIFEST_SLOTS = 2;
/** Maximum size of a pack of chunks. S3 accepts at most 5 GB in one request. */
export const MAX_PACK_BYTES = 4 * 2 ** 30;
/** Maximum number of encrypted chunks in a manifest, enough to list three million data chunks. */
export const MAX_MANIFEST_PARTS = 32;
/**
 * The slots to reserve per full pack of checkpoint data: four for the second-to-last checkpoint, whose packs may be only a
 * quarter full, and one for each later checkpoint.
 */
const SLOTS_PER_PACK = 6;
/** Extra slots for the manifests, and because a pack can end up to one chunk short of its size limit. */
const SPARE_SLOTS = 64;

/** Returns the largest checkpoint size that is guaranteed to fit in this many slots, in bytes. */
export const bucketBytesOf = (slots: number): number =>
  Math.floor((slots - SPARE_SLOTS) / SLOTS_PER_PACK) * MAX_PACK_BYTES;

/** Returns how many slots (numbered bucket objects) are needed for checkpoints of up to this size. */
export function slotsFor(bytes: number): number {
  const slots = SPARE_SLOTS + SLOTS_PER_PACK * Math.ceil(bytes / MAX_PACK_BYTES);
  return Math.min(MAX_BUCKET_SLOTS, Math.max(BUCKET_SLOTS, slots));
}

export const bucketUrlSchema = z.url({ protocol: /^https?$/ }).max(12_288);

/**
 * A header that a presigned URL can require in order to block server-side copies. MinIO, unlike AWS, turns a presigned PUT
 * into a copy of any other object if the sender adds `x-amz-copy-source`. No object meets this header's condition.
 */
export const NO_COPY = { name: "x-amz-copy-source-if-match", value: "none" } as const;

/** The presigned PUT URLs for all of a lease's slots, in compact form. `linkTo` assembles them. */
export const bucketGrantSchema = z.object({
  /** The URL prefix, to which the slot number is appended. */
  base: bucketUrlSchema,
  query: z.string().max(8_192),
  signatures: z
    .array(z.string().regex(/^[0-9a-f]{64}$/))
    .min(BUCKET_SLOTS)
    .max(MAX_BUCKET_SLOTS),
});
export type BucketGrant = z.output<typeof bucketGrantSchema>;

/** Lists where a checkpoint's chunks are in the bucket. It is encrypted with the task's key, and written after the chunks. */
export const manifestSchema = z.object({
  version: z.literal(1),
  /** The manifest's sequence number within the lease. It starts at 0, may skip numbers, and determines the slot. */
  sequence: count(2 ** 32),
  /** The checkpoint's bundle. Without a checkpoint it only dates the upload, and is the output's or an empty one. */
  checkpoint: bundleInfoSchema,
  /** The whole snapshot, including the output. Manifests of release 0.3.0 have only the checkpoint. */
  snapshot: snapshotInfoSchema.optional(),
  packs: z.array(
    z.object({
      slot: count(MAX_BUCKET_SLOTS - 1),
      /** When its upload began. Manifests of releases up to 0.4.0 lack it. */
      writtenAt: unixSeconds.optional(),
      parts: z.array(z.tuple([hex32, count(MAX_SEALED_BYTES)])),
    }),
  ),
});
export type Manifest = z.output<typeof manifestSchema>;
