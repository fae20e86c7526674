import { z } from "zod";
import { address, count, hex32 } from "../base/codecs.ts";
import { MAX_SEALED_BYTES } from "../sealed/task-key.ts";
import { MAX_LINK_BYTES } from "../task/remote-inputs.ts";
import { bucketGrantSchema, bucketUrlSchema, MAX_BUCKET_SLOTS } from "./bucket.ts";
import {
  jobRefSchema,
  leaseRefSchema,
  nonNegativeIntSchema,
  runStatusSchema,
  targetRankSchema,
} from "./run-status.ts";

/** Longest time for which one request pauses a run, in seconds. */
export const MAX_PAUSE_SECONDS = 600;

/** Maximum number of chunks that one `saving` response lists, chosen to fit the header size limit. */
export const MAX_SAVING_PARTS = 80;

/** Maximum number of chunks in one `pull` request. The largest pack has 512 of full size. */
export const MAX_PULLED_CHUNKS = 1024;
const packedChunkSchema = z.object({
  digest: hex32,
  offset: nonNegativeIntSchema,
  size: count(MAX_SEALED_BYTES).min(1),
});

/** The channels that let a run move to another provider or survive the loss of one. */
export const failoverChannels = {
  /**
   * Stops the commands as `stop` does and copies their saved files, but keeps the lease. The commands restart after
   * `seconds`, unless the client renews the pause. With `isFinal`, a run that has saved ends at that point instead,
   * because another provider may have taken it over.
   */
  pause: {
    caller: "consumer",
    request: z.object({
      ...jobRefSchema.shape,
      seconds: count(MAX_PAUSE_SECONDS),
      isFinal: z.boolean().optional(),
    }),
    answer: runStatusSchema,
  },
  /**
   * Lists the chunks copied so far from a paused lease's pods, starting at index `offset`, so that another node can fetch
   * them while the rest is still being saved. Until the save is complete, the `parts` channel issues tickets for their
   * `tree`.
   */
  saving: {
    caller: "consumer",
    request: z.object({ ...jobRefSchema.shape, offset: nonNegativeIntSchema }),
    answer: z.object({
      parts: z
        .array(z.object({ name: hex32, tree: hex32, rank: targetRankSchema.unwrap() }))
        .max(MAX_SAVING_PARTS),
    }),
  },
  /** Gives the node new or renewed presigned URLs for writing checkpoints to the consumer's bucket. */
  grant: {
    caller: "consumer",
    requestBytes: MAX_LINK_BYTES + 67 * MAX_BUCKET_SLOTS,
    request: z.object({ ...leaseRefSchema.shape, links: bucketGrantSchema }),
    answer: z.object({}),
  },
  /**
   * Makes the node download chunks of a prepared order's data from one object in the consumer's bucket. It answers when its
   * turn is over, and the client asks again for the rest.
   */
  pull: {
    caller: "consumer",
    requestBytes: MAX_LINK_BYTES + 128 * MAX_PULLED_CHUNKS,
    request: z.object({
      ...leaseRefSchema.shape,
      ...packedChunkSchema.shape,
      url: bucketUrlSchema,
      rank: targetRankSchema,
      more: z
        .array(packedChunkSchema)
        .max(MAX_PULLED_CHUNKS - 1)
        .optional(),
    }),
    /** `missing` has positions in the request: 0 for its own chunk, and from 1 on for those of `more`. */
    answer: z.object({ missing: z.array(nonNegativeIntSchema).max(MAX_PULLED_CHUNKS) }),
  },
  /** Asks whether another node is gone: it does not answer this one, sends no heartbeats, and has not announced a restart. */
  probe: {
    caller: "consumer",
    request: z.object({ node: address }),
    answer: z.object({ isGone: z.boolean() }),
  },
  /**
   * A liveness check between nodes. `isRestarting` announces that the caller's daemon is about to stop while its pods keep
   * running.
   */
  ping: {
    caller: "node",
    request: z.object({ isRestarting: z.boolean().optional() }),
    answer: z.object({}),
  },
} as const;
