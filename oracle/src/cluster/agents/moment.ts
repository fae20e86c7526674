import { z } from "zod";

const path = z.string().max(1024);
const few = <Schema extends z.ZodType>(schema: Schema) =>
  z.record(path, schema).refine((all) => Object.keys(all).length <= 1024);

/** `look` only asks, `hold` holds the files for a snapshot, and `confirm` lets the programs continue that wait for a commit. */
export type FreezeAction = "look" | "hold" | "confirm";

const heldFolder = z.object({
  /** Stays the same as long as no file changes. Empty: the files are not held. */
  state: z.string().max(64),
  isEmpty: z.boolean(),
});

/** A worker's files, as its agent answers to `POST /freeze`. `state` and `isEmpty` describe CHECKPOINT_DIR. */
export const momentSchema = heldFolder.extend({
  hasEnded: z.boolean(),
  /** The command has succeeded, or has saved on SIGTERM. */
  isFinished: z.boolean(),
  /** How often the command has written each *series* in CHECKPOINT_DIR: a path whose numbers are replaced. */
  saves: few(z.int()),

  /** See `Estimate` in agent/internal/activity. An agent of release 0.3.0 lacks it, and the next two. */
  activity: z
    .object({ phase: z.string(), quietMs: z.number(), isLarge: z.boolean(), events: z.int() })
    .optional(),
  /** The working folder and /output. */
  output: heldFolder.optional(),
  isCommitting: z.boolean().optional(),

  // By these, an agent of release 0.3.0 says that a save is under way.
  isSaving: z.boolean(),
  isRepaired: z.boolean(),
  hasNews: z.boolean(),
  numbered: few(z.array(path).max(64)),
  heldBack: z.array(z.object({ path })).max(1024),
});
export type Moment = z.output<typeof momentSchema>;
