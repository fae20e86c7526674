import { z } from "zod";
import { count, unixSeconds } from "../base/codecs.ts";
import { MAX_JOBS } from "../chain/result.ts";
import { encryptedNoteSchema } from "../task/note.ts";
import { jobRefSchema, leaseRefSchema } from "./run-status.ts";
import { usageSchema } from "./usage.ts";

/**
 * Channels for run metadata that a node retains as long as the lease's log. On a kept machine, it describes the
 * latest run.
 */
export const historyChannels = {
  /** Returns the encrypted run metadata that the client sent along with the task's key. See `runNoteSchema`. */
  note: {
    caller: "consumer",
    request: jobRefSchema,
    answer: z.object({ note: encryptedNoteSchema.optional() }),
  },
  /** Lists the jobs that a lease has run in turn, for the account's machines that have no record of them. */
  jobs: {
    caller: "consumer",
    request: leaseRefSchema,
    answer: z.object({
      /** For each job after the first, the chain's time from which it pays. Null if the node has no record of that. */
      handOvers: z.array(unixSeconds.nullable()).max(MAX_JOBS - 1),
      /** The numbers of the jobs that their consumer has deleted. */
      deleted: z.array(count(MAX_JOBS).min(1)).max(MAX_JOBS),
    }),
  },
  /** Returns the GPU and memory usage history of the lease's first worker. */
  usage: { caller: "consumer", request: jobRefSchema, answer: usageSchema },
} as const;
