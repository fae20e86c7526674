import { z } from "zod";
import { count, hex32, unixSeconds } from "../base/codecs.ts";
import { MAX_VOLUMES } from "../task/mounts.ts";
import type { Resources } from "../task/resources.ts";
import { lineageSchema, replicaSchema, stampSchema } from "./lineage.ts";
import { bytes, lease, onlyFor } from "./run-status.ts";

/** The caches that nodes keep for a project, in the order in which they get room. */
export const CACHES = ["uv", "pip", "huggingface"] as const;
/** Maximum number of a run's volumes: named ones, caches, the inputs, and those of later releases. */
export const MAX_VOLUME_IDS = 4 * MAX_VOLUMES;
/** Maximum number of parts in a `reuse` request. */
export const MAX_REUSED = 1_024;
/** Maximum number of further keys of a merged tree. */
export const MAX_MERGED_KEYS = 64;
const MAX_CACHE_BYTES = 16 * 2 ** 30;

/** Returns the room for a worker's caches beside its storage, in bytes. */
export const cacheBytesOf = ({ storageMiB }: Pick<Resources, "storageMiB">): number =>
  Math.min(storageMiB * 2 ** 20, MAX_CACHE_BYTES);

/** The names of project and volume, sealed with the volume's key. */
const label = z.string().regex(/^0x(?:[0-9a-f]{2}){1,768}$/) as z.ZodType<`0x${string}`, string>;

const number = count(2 ** 53 - 1);
const secret = z.object({ seed: hex32, salt: hex32 });
/** True if the tree may have both sides of a conflict. */
const hasConflicts = z.boolean().optional();

/**
 * A volume is a tree that a node keeps for a consumer between runs. Each has a key of its own at each node, and that
 * key's salt is its id.
 */
const volumeKey = z.object({
  id: hex32,
  /** The key's 32 secret bytes. */
  seed: hex32,
  label,
  /** `inputs`: it seals `start.inputs`. `cache/NAME`: see `CACHES`. `volume/N`: it lies at the spec's mount N. Nodes ignore others. */
  folder: z.string().max(64),
  /** The tree that the run begins with, and its key. The node has all its parts. */
  from: z
    .object({
      root: hex32,
      ...secret.shape,
      /** The other keys of a merged tree's parts. */
      keys: z.array(secret).max(MAX_MERGED_KEYS).optional(),
      /** The stamp of entries that have none. */
      by: stampSchema.optional(),
    })
    .optional(),
  /** The saves that `from` stands for; without `from`, the volume is empty. If missing, the node's last save stands in for `from`. */
  parents: lineageSchema.optional(),
  hasConflicts,
});
export type VolumeKey = z.output<typeof volumeKey>;
export const volumeKeysSchema = z.array(volumeKey).max(MAX_VOLUME_IDS);

const keptVolume = z.object({
  id: hex32,
  label,
  /** Missing if it is empty, or has the inputs of several runs. */
  root: hex32.optional(),
  /** Sealed bytes. */
  bytes,
  /** The run that wrote it last, and when. Unix time. */
  taskId: hex32,
  savedAt: unixSeconds,
  keptUntil: unixSeconds,
  /** Set if the channel `saves` tells more. */
  replica: replicaSchema.optional(),
});
export type KeptVolume = z.output<typeof keptVolume>;

/** The last save of a run: see `lineage.ts`. Its `number` is 0 if there is none yet. */
const keptSave = keptVolume.pick({ root: true, bytes: true, taskId: true, savedAt: true }).extend({
  line: number,
  number,
  parents: lineageSchema,
  /** True if a release up to 0.2.0 has chosen what the run began with. Then `parents` lacks the saves of other nodes. */
  isBlind: z.boolean().optional(),
  hasConflicts,
  /** True if the run can still save. */
  isOpen: z.boolean().optional(),
});
export type KeptSave = z.output<typeof keptSave>;

const ids = z.array(hex32).max(MAX_VOLUME_IDS);

export const volumeChannels = {
  /** Lists the consumer's volumes by id, from the one after `after` on. An answer with `hasMore` is one page. */
  volumes: {
    caller: "consumer",
    request: z.object({ ids: ids.optional(), after: hex32.optional() }),
    answer: z.object({ volumes: z.array(keptVolume), hasMore: z.boolean() }),
  },
  /** Lists the newest saves of a named volume and the runs that use it, by line, from the one after `after` on. */
  saves: {
    caller: "consumer",
    request: z.object({ id: hex32, after: number.optional() }),
    /** `lines`: the number of the volume's last line. */
    answer: z.object({ lines: number, saves: z.array(keptSave), hasMore: z.boolean() }),
  },
  /** Deletes volumes of the consumer's. Throws `WRONG_STATE` if a run uses one. */
  discard: { caller: "consumer", request: z.object({ ids }), answer: z.object({}) },
  /** Gives a prepared order these parts of a volume, as far as the node has them. Without `parts`, all that it has. */
  reuse: {
    caller: "consumer",
    requestBytes: 80 * MAX_REUSED,
    request: z.object({
      ...lease.shape,
      id: hex32,
      parts: z.array(hex32).max(MAX_REUSED).optional(),
      rank: onlyFor,
      /** True for what a named volume begins with: `parts`, or the whole save with this `root`. It stays until the run's first save. */
      isStart: z.boolean().optional(),
      root: hex32.optional(),
    }),
    /** A digit for each of `parts`, or for `root`: 1 if the node has it. */
    answer: z.object({ has: z.string().regex(/^[01]*$/) }),
  },
} as const;
