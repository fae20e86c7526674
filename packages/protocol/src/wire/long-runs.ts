import { z } from "zod";
import { address, count, hex32 } from "../base/codecs.ts";
import { MAX_SEALED_BYTES } from "../sealed/task-key.ts";
import { MAX_LINK_BYTES } from "../task/remote-inputs.ts";
import { bucketGrantSchema, bucketUrl, MAX_BUCKET_SLOTS } from "./bucket.ts";
import { bytes, lease, onlyFor, runStatus } from "./run-status.ts";

/** Longest time for which one request pauses a run, in seconds. */
export const MAX_PAUSE_SECONDS = 600;

/** Maximum number of parts in an answer to `saving`. So many fit into its header. */
export const MAX_SAVING_PARTS = 80;

/** The channels with which a run outlives its provider. */
export const longRunChannels = {
  /**
   * Ends the commands as `stop` does and copies what they saved, but keeps the lease. They start again after `seconds`, unless the
   * client asks again. With `isFinal`, a run that has saved ends then instead, because another provider may be running it.
   */
  pause: {
    caller: "consumer",
    request: z.object({ ...lease.shape, seconds: count(MAX_PAUSE_SECONDS), isFinal: z.boolean().optional() }),
    answer: runStatus,
  },
  /**
   * Lists the parts that have come from a paused lease's pods, from the one at `offset` on, so that another node can get them while the
   * rest is still being saved. `parts` gives a ticket for their `tree` until the save is complete.
   */
  saving: {
    caller: "consumer",
    request: z.object({ ...lease.shape, offset: bytes }),
    answer: z.object({
      parts: z.array(z.object({ name: hex32, tree: hex32, rank: onlyFor.unwrap() })).max(MAX_SAVING_PARTS),
    }),
  },
  /** Gives the node the links with which it writes checkpoints into the consumer's bucket, or newer ones. */
  grant: {
    caller: "consumer",
    requestBytes: MAX_LINK_BYTES + 67 * MAX_BUCKET_SLOTS,
    request: z.object({ ...lease.shape, links: bucketGrantSchema }),
    answer: z.object({}),
  },
  /** Makes the node read a part of a prepared order's data from a file in the consumer's bucket. */
  pull: {
    caller: "consumer",
    request: z.object({
      ...lease.shape,
      digest: hex32,
      url: bucketUrl,
      offset: bytes,
      size: count(MAX_SEALED_BYTES).min(1),
      rank: onlyFor,
    }),
    answer: z.object({}),
  },
  /** Asks whether another node is gone: it does not answer this one, sends no heartbeats, and has not announced a restart. */
  probe: {
    caller: "consumer",
    request: z.object({ node: address }),
    answer: z.object({ isGone: z.boolean() }),
  },
  /** Shows that a node answers. With `isRestarting`, the caller's daemon is about to stop, and its pods go on. */
  ping: {
    caller: "node",
    request: z.object({ isRestarting: z.boolean().optional() }),
    answer: z.object({}),
  },
} as const;
