import { z } from "zod";
import { MAX_SHARED_PATHS, sharedPathSchema } from "../task/shared-folders.ts";

const findingSchema = z.object({
  /** The longest start of the path that a task could read. Unset if the node does not share it, or cannot tell now. */
  readable: sharedPathSchema.optional(),
  /** True if the next part of the path exists, but tasks may not read it. */
  isPrivate: z.boolean().optional(),
});
export type PathFinding = z.output<typeof findingSchema>;

/** Asks a lab's workstation how much of each path its shared folders have. Only members get an answer. */
export const sharedPathsChannel = {
  caller: "consumer",
  request: z.object({ paths: z.array(sharedPathSchema).max(MAX_SHARED_PATHS) }),
  answer: z.object({ found: z.array(findingSchema).max(MAX_SHARED_PATHS) }),
} as const;
