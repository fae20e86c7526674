import { z } from "zod";
import { sealedNoteSchema } from "../task/note.ts";
import { lease } from "./run-status.ts";
import { usageSchema } from "./usage.ts";

/** The channels for what a node remembers of a lease as long as its log. On a kept machine, that is of the newest run. */
export const historyChannels = {
  /** Returns the sealed note that came with the task's key: see `runNoteSchema`. */
  note: { caller: "consumer", request: lease, answer: z.object({ note: sealedNoteSchema.optional() }) },
  /** Returns what the lease's first worker has used since its start. */
  usage: { caller: "consumer", request: lease, answer: usageSchema },
} as const;
