import { z } from "zod";
import { hex32, unixSeconds } from "../base/codecs.ts";
import { MAX_VOLUMES } from "../task/mounts.ts";
import type { Resources } from "../task/resources.ts";
import { bytes, lease, onlyFor } from "./run-status.ts";

/** The caches that nodes keep for a project, in the order in which they get room. */
export const CACHES = ["uv", "pip", "huggingface"] as const;
/** Maximum number of a run's volumes: named ones, caches, the inputs, and those of later releases. */
export const MAX_VOLUME_IDS = 4 * MAX_VOLUMES;
/** Maximum number of parts in a `reuse` request. */
export const MAX_REUSED = 1_024;
const MAX_CACHE_BYTES = 16 * 2 ** 30;

/** Returns the room for a worker's caches beside its storage, in bytes. */
export const cacheBytesOf = ({ storageMiB }: Pick<Resources, "storageMiB">): number =>
  Math.min(storageMiB * 2 ** 20, MAX_CACHE_BYTES);

/** The names of project and volume, sealed with the volume's key. */
const label = z.string().regex(/^0x(?:[0-9a-f]{2}){1,768}$/) as z.ZodType<`0x${string}`, string>;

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
  /** A newer copy than the node's own, with the key that it had at another node. The node has all its parts. */
  from: z.object({ root: hex32, seed: hex32, salt: hex32 }).optional(),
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
});
export type KeptVolume = z.output<typeof keptVolume>;

const ids = z.array(hex32).max(MAX_VOLUME_IDS);

export const volumeChannels = {
  /** Lists the consumer's volumes by id, from the one after `after` on. An answer with `hasMore` is one page. */
  volumes: {
    caller: "consumer",
    request: z.object({ ids: ids.optional(), after: hex32.optional() }),
    answer: z.object({ volumes: z.array(keptVolume), hasMore: z.boolean() }),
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
    }),
    /** A digit for each of `parts`: 1 if the node has it. */
    answer: z.object({ has: z.string().regex(/^[01]*$/) }),
  },
} as const;
