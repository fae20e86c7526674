import { z } from "zod";
import { sealedNoteSchema } from "../task/note.ts";
import { lease } from "./run-status.ts";
import { usageSchema } from "./usage.ts";

/**
 * Channels for run metadata that a node retains as long as the lease's log. If warm pods were reused, it describes the
 * latest run.
 */
export const historyChannels = {
  /** Returns the encrypted run metadata that the client sent along with the task's key. See `runNoteSchema`. */
  note: { caller: "consumer", request: lease, answer: z.object({ note: sealedNoteSchema.optional() }) },
  /** Returns the GPU and memory usage history of the lease's first worker. */
  usage: { caller: "consumer", request: lease, answer: usageSchema },
} as const;
