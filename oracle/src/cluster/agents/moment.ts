import { z } from "zod";

/** `look` only reports the files' state, `hold` freezes them for a snapshot, and `confirm` resumes programs awaiting a commit. */
type FreezeAction = "look" | "hold" | "confirm";

/** The body of `POST /freeze`. */
export interface FreezeRequest {
  readonly action: FreezeAction;
  /** A name for the frozen files. */
  readonly hold?: string | undefined;
  /** An earlier hold that is still being copied. The agent releases all others, except for the newest commit. */
  readonly keep?: string | undefined;
  readonly isCommit?: boolean;
  /** With `confirm`, makes the commit fail for this reason. */
  readonly problem?: string | undefined;
}

/** The body of `POST /thaw`. With `isTorn`, the worker's log notes that the last checkpoint was cut short. */
export interface ThawRequest {
  readonly hold: string | undefined;
  readonly isTorn: boolean;
}

const frozenFolderSchema = z.object({
  /** A fingerprint that stays the same until a file changes. Empty if the files are not frozen. */
  state: z.string().max(64),
  isEmpty: z.boolean(),
  bytes: z.number().optional(),
});

/** Frozen files. The inherited fields describe CHECKPOINT_DIR. */
const heldFilesSchema = frozenFolderSchema.extend({
  /** The state of the working folder and /output. */
  output: frozenFolderSchema,
  hold: z.string().max(64).optional(),
  /** How much of the home and temporary folders has yet to be copied. */
  scratchBytes: z.int(),
  /** How long the agent paused the command. */
  pausedMs: z.int(),
  /** Why a snapshot may lack some of the files. */
  problem: z.string().optional(),
});

/** The state of a worker's files, from the agent's response to `POST /freeze`. */
export const workerFileStateSchema = heldFilesSchema.extend({
  /** The newest commit that has returned to the script, until its hold is thawed. */
  commit: heldFilesSchema.optional(),
  hasEnded: z.boolean(),
  /**
   * How many times the command has written each series in CHECKPOINT_DIR. A series is a set of paths that differ only in
   * numbers.
   */
  saves: z.record(z.string().max(1024), z.int()).refine((all) => Object.keys(all).length <= 1024),
  /** The agent's estimate of the command's write activity: see `Estimate` in agent/internal/activity. */
  activity: z.object({ phase: z.string(), quietMs: z.number(), isLarge: z.boolean(), events: z.int() }),
  isCommitting: z.boolean(),
});
export type WorkerFileState = z.output<typeof workerFileStateSchema>;
