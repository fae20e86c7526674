import { z } from "zod";

const pathSchema = z.string().max(1024);
const boundedPathRecord = <Schema extends z.ZodType>(schema: Schema) =>
  z.record(pathSchema, schema).refine((all) => Object.keys(all).length <= 1024);

/** `look` only reports the files' state, `hold` freezes them for a snapshot, and `confirm` resumes programs awaiting a commit. */
export type FreezeAction = "look" | "hold" | "confirm";

const frozenFolderSchema = z.object({
  /** A fingerprint that stays the same until a file changes. Empty if the files are not frozen. */
  state: z.string().max(64),
  isEmpty: z.boolean(),
});

/** The state of a worker's files, from the agent's response to `POST /freeze`. `state` and `isEmpty` describe CHECKPOINT_DIR. */
export const workerFileStateSchema = frozenFolderSchema.extend({
  hasEnded: z.boolean(),
  /** True if the command succeeded, or saved a checkpoint on SIGTERM. */
  isFinished: z.boolean(),
  /**
   * How many times the command has written each series in CHECKPOINT_DIR. A series is a set of paths that differ only in
   * numbers.
   */
  saves: boundedPathRecord(z.int()),

  /**
   * The agent's estimate of the command's write activity: see `Estimate` in agent/internal/activity. Agents of Dekuper
   * 0.3.0 omit this field and the next two.
   */
  activity: z
    .object({ phase: z.string(), quietMs: z.number(), isLarge: z.boolean(), events: z.int() })
    .optional(),
  /** The state of the working folder and /output. */
  output: frozenFolderSchema.optional(),
  isCommitting: z.boolean().optional(),

  // Agents of Dekuper 0.3.0 use the following fields to report that a checkpoint is being written.
  isSaving: z.boolean(),
  isRepaired: z.boolean(),
  hasNews: z.boolean(),
  numbered: boundedPathRecord(z.array(pathSchema).max(64)),
  heldBack: z.array(z.object({ path: pathSchema })).max(1024),
});
export type WorkerFileState = z.output<typeof workerFileStateSchema>;
