import { z } from "zod";

const path = z.string().max(1024);
const few = <Schema extends z.ZodType>(schema: Schema) =>
  z.record(path, schema).refine((all) => Object.keys(all).length <= 1024);

/** A worker's checkpoint folder, as its agent answers to `POST /freeze`. A *series* is a path whose numbers are replaced. */
export const momentSchema = z.object({
  /** Its files are not those of one save, and are not held. */
  isSaving: z.boolean(),
  hasEnded: z.boolean(),
  /** The command has succeeded, or has saved on SIGTERM. So its files are as it wants them. */
  isFinished: z.boolean(),
  isEmpty: z.boolean(),
  /** A half-written file is replaced by its last whole copy. */
  isRepaired: z.boolean(),
  /** Another file is newer than its last copy. */
  hasNews: z.boolean(),
  /** How often the command has written each series of files. */
  saves: few(z.int()),
  /** The newest whole folders of each series, such as `checkpoint-200`, the newest first. */
  numbered: few(z.array(path).max(64)),
  /** Such folders that are unfinished. */
  heldBack: z.array(z.object({ path })).max(1024),
  /** Stays the same as long as no file changes. */
  state: z.string().max(64),
});
export type Moment = z.output<typeof momentSchema>;
