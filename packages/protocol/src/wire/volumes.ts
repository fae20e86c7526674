/**
 * The messages for volumes, which are encrypted file trees that a node stores for a consumer between runs. Named volumes,
 * download caches and cached inputs all use this mechanism. The node only stores snapshots ("saves"), and the client
 * merges them. See docs/internals/data.md.
 */

import { z } from "zod";
import { count, hex32, unixSeconds } from "../base/codecs.ts";
import { MAX_VOLUMES } from "../task/mounts.ts";
import type { Resources } from "../task/resources.ts";
import { lineageSchema, replicaIdSchema, snapshotStampSchema } from "./lineage.ts";
import { leaseRefSchema, nonNegativeIntSchema, targetRankSchema } from "./run-status.ts";

/** The download caches that nodes keep for a project, in order of priority for disk space. */
export const CACHES = ["uv", "pip", "huggingface"] as const;
/** The cache in which `dekuper-install` keeps installed environments. */
export const ENVIRONMENT_CACHE = "environment";
export const PROJECT_CACHES: readonly string[] = [ENVIRONMENT_CACHE, ...CACHES];
/** Maximum number of volumes per run, counting named volumes, caches, cached inputs, and kinds that future versions may add. */
export const MAX_VOLUME_IDS = 4 * MAX_VOLUMES;
/** Maximum number of chunks in a `reuse` request. */
export const MAX_REUSED = 1_024;
/** Maximum number of additional encryption keys for a volume that was merged from several snapshots. */
export const MAX_MERGED_KEYS = 64;
const MAX_CACHE_BYTES = 16 * 2 ** 30;

/** Returns the disk space that a worker gets for caches in addition to its storage, in bytes. */
export const cacheBytesOf = ({ storageMiB }: Pick<Resources, "storageMiB">): number =>
  Math.min(storageMiB * 2 ** 20, MAX_CACHE_BYTES);

/** The project and volume names, encrypted with the volume's key. */
const encryptedLabelSchema = z.string().regex(/^0x(?:[0-9a-f]{2}){1,768}$/) as z.ZodType<
  `0x${string}`,
  string
>;

const counterSchema = count(2 ** 53 - 1);
const keyMaterialSchema = z.object({ seed: hex32, salt: hex32 });
/** True if the volume may contain both versions of a file from a merge conflict. */
const hasConflictsSchema = z.boolean().optional();

/**
 * A volume's encryption key and initial contents for a run. A volume has a separate key at each node, and that key's salt
 * is the volume's id.
 */
const volumeKeySchema = z.object({
  id: hex32,
  /** The key's 32 secret bytes. */
  seed: hex32,
  label: encryptedLabelSchema,
  /**
   * What the volume holds: `inputs` for `start.inputs`, `cache/NAME` for one of `PROJECT_CACHES`, or `volume/N` for the spec's
   * mount N. Nodes ignore other values.
   */
  folder: z.string().max(64),
  /** The file tree that the run starts with, and its key. The node already has all its chunks. */
  from: z
    .object({
      root: hex32,
      ...keyMaterialSchema.shape,
      /** Additional keys, for a merged tree whose chunks were encrypted with different keys. */
      keys: z.array(keyMaterialSchema).max(MAX_MERGED_KEYS).optional(),
      /** The default version stamp for entries that have none. */
      by: snapshotStampSchema.optional(),
    })
    .optional(),
  /** The snapshots that a named volume's `from` incorporates. Without `from`, such a volume starts empty. */
  parents: lineageSchema.optional(),
  hasConflicts: hasConflictsSchema,
});
export type VolumeKey = z.output<typeof volumeKeySchema>;
export const volumeKeysSchema = z.array(volumeKeySchema).max(MAX_VOLUME_IDS);

const storedVolumeSchema = z.object({
  id: hex32,
  label: encryptedLabelSchema,
  /** The root digest of the volume's file tree. Unset if the volume is empty, or caches the inputs of several runs. */
  root: hex32.optional(),
  /** The volume's encrypted size. */
  bytes: nonNegativeIntSchema,
  /** The run that last wrote to the volume. `savedAt` is when, as Unix time. */
  taskId: hex32,
  savedAt: unixSeconds,
  keptUntil: unixSeconds,
  /** The id of this node's copy of the volume. If it is set, the `saves` channel lists its snapshots. */
  replica: replicaIdSchema.optional(),
});
export type KeptVolume = z.output<typeof storedVolumeSchema>;

/** A run's latest snapshot of a volume (see `lineage.ts`). `number` is 0 if the run has not saved yet. */
const storedSnapshotSchema = storedVolumeSchema
  .pick({ root: true, bytes: true, taskId: true, savedAt: true })
  .extend({
    line: counterSchema,
    number: counterSchema,
    parents: lineageSchema,
    /** True if Dekuper 0.2.0 or older chose the run's initial contents, in which case `parents` omits snapshots on other nodes. */
    isBlind: z.boolean().optional(),
    hasConflicts: hasConflictsSchema,
    /** True if the run may still write more snapshots. */
    isOpen: z.boolean().optional(),
  });
export type KeptSave = z.output<typeof storedSnapshotSchema>;

const volumeIdsSchema = z.array(hex32).max(MAX_VOLUME_IDS);

export const volumeChannels = {
  /** Lists the consumer's volumes in id order. `after` is the pagination cursor, and `hasMore` signals another page. */
  volumes: {
    caller: "consumer",
    request: z.object({ ids: volumeIdsSchema.optional(), after: hex32.optional() }),
    answer: z.object({ volumes: z.array(storedVolumeSchema), hasMore: z.boolean() }),
  },
  /**
   * Lists a named volume's newest snapshots and the runs that use it, ordered by run number (`line`). `after` is the
   * pagination cursor.
   */
  saves: {
    caller: "consumer",
    request: z.object({ id: hex32, after: counterSchema.optional() }),
    /** `lines` is the number of the latest run that has used the volume. */
    answer: z.object({ lines: counterSchema, saves: z.array(storedSnapshotSchema), hasMore: z.boolean() }),
  },
  /** Deletes the given volumes of the consumer. Fails with `WRONG_STATE` if a run is using one of them. */
  discard: { caller: "consumer", request: z.object({ ids: volumeIdsSchema }), answer: z.object({}) },
  /**
   * Lets a prepared order reuse those of a volume's chunks (`parts`) that the node already stores. Without `parts`, it
   * reuses all of them.
   */
  reuse: {
    caller: "consumer",
    requestBytes: 80 * MAX_REUSED,
    request: z.object({
      ...leaseRefSchema.shape,
      id: hex32,
      parts: z.array(hex32).max(MAX_REUSED).optional(),
      rank: targetRankSchema,
      /**
       * True if `parts`, or the whole snapshot at `root`, is a named volume's initial content. The node retains it until
       * the run's first snapshot.
       */
      isStart: z.boolean().optional(),
      root: hex32.optional(),
    }),
    /** One digit for each requested chunk, or for `root`: 1 if the node has it, and 0 if not. */
    answer: z.object({ has: z.string().regex(/^[01]*$/) }),
  },
} as const;
