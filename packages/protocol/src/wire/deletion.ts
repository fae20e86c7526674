import { z } from "zod";
import { count } from "../base/codecs.ts";
import { MAX_JOBS } from "../chain/result.ts";
import { leaseRefSchema } from "./run-status.ts";

/** Maximum number of runs in one `delete` request. */
const MAX_DELETED_RUNS = 100;

/**
 * Deletes the files, logs, settings and keys of runs. It stops nothing: a run that still has its pods is deleted when they
 * are gone, without another request. Leases that the node does not know count as deleted, so the request is idempotent.
 */
export const deleteChannel = {
  caller: "consumer",
  request: z.object({
    runs: z
      .array(
        leaseRefSchema.extend({
          /** The run's number on the lease. Without it, the request means the first job, or all runs of a kept machine. */
          round: count(MAX_JOBS).min(1).optional(),
        }),
      )
      .min(1)
      .max(MAX_DELETED_RUNS),
  }),
  /** The positions of the runs that still have their pods. */
  answer: z.object({ pending: z.array(count(MAX_DELETED_RUNS - 1)).max(MAX_DELETED_RUNS) }),
} as const;
