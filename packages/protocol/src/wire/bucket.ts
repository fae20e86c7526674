/** Checkpoints in a consumer's bucket: see docs/design/moves.md. A lease has numbered files there, its *slots*. */
import { z } from "zod";
import { count, hex32 } from "../base/codecs.ts";
import { MAX_SEALED_BYTES } from "../sealed/task-key.ts";
import { bundle, snapshot } from "./run-status.ts";

export const BUCKET_SLOTS = 512;
/** A node with the feature `large-checkpoints` takes up to so many. */
export const MAX_BUCKET_SLOTS = 8_192;
/** The first slots take the manifests in turn. The others hold packs: sealed parts, one after the other. */
export const MANIFEST_SLOTS = 2;
/** S3 takes 5 GB in one request. */
export const MAX_PACK_BYTES = 4 * 2 ** 30;
/** A manifest's file is its sealed parts, one after the other. So many name three million parts. Released clients read one. */
export const MAX_MANIFEST_PARTS = 32;
/** Slots for each full pack of a checkpoint: four in the one before the last, whose packs may be a quarter full, and one in each later one. */
const SLOTS_PER_PACK = 6;
/** For the manifests, and because packs end a part before their limit. */
const SPARE_SLOTS = 64;

/** Returns the size of the checkpoints for which so many slots are always enough, in bytes. */
export const bucketBytesOf = (slots: number): number =>
  Math.floor((slots - SPARE_SLOTS) / SLOTS_PER_PACK) * MAX_PACK_BYTES;

/** Returns the number of slots for checkpoints of up to so many bytes. */
export function slotsFor(bytes: number): number {
  const slots = SPARE_SLOTS + SLOTS_PER_PACK * Math.ceil(bytes / MAX_PACK_BYTES);
  return Math.min(MAX_BUCKET_SLOTS, Math.max(BUCKET_SLOTS, slots));
}

export const bucketUrl = z.url({ protocol: /^https?$/ }).max(12_288);

/**
 * A header that a link's signature may cover. MinIO, unlike AWS, turns a presigned PUT into a copy of any other file if its sender
 * adds `x-amz-copy-source`. No file meets this condition.
 */
export const NO_COPY = { name: "x-amz-copy-source-if-match", value: "none" } as const;

/** A presigned PUT for each slot: see `linkTo`. */
export const bucketGrantSchema = z.object({
  /** A slot's address is this, and its number. */
  base: bucketUrl,
  query: z.string().max(8_192),
  signatures: z
    .array(z.string().regex(/^[0-9a-f]{64}$/))
    .min(BUCKET_SLOTS)
    .max(MAX_BUCKET_SLOTS),
});
export type BucketGrant = z.output<typeof bucketGrantSchema>;

/** Says where the parts of a checkpoint lie. It is sealed with the task's key, and written after its packs. */
export const manifestSchema = z.object({
  version: z.literal(1),
  /** Counts the lease's manifests, from 0. */
  sequence: count(2 ** 32),
  /** A bundle without trees if the snapshot has only output. */
  checkpoint: bundle,
  /** Missing from a node of release 0.3.0, which uploads only the checkpoint. */
  snapshot: snapshot.optional(),
  packs: z.array(
    z.object({
      slot: count(MAX_BUCKET_SLOTS - 1),
      parts: z.array(z.tuple([hex32, count(MAX_SEALED_BYTES)])),
    }),
  ),
});
export type Manifest = z.output<typeof manifestSchema>;
