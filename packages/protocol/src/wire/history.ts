import { z } from "zod";
import { encryptedNoteSchema } from "../task/note.ts";
import { jobRefSchema } from "./run-status.ts";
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
  /** Returns the GPU and memory usage history of the lease's first worker. */
  usage: { caller: "consumer", request: jobRefSchema, answer: usageSchema },
} as const;
