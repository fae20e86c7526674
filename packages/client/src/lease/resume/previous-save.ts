/** Goes back by one save, for a script that cannot load its newest. */
import type { TaskKey } from "@dekuper/protocol";
import { endsWithSaveBefore, newestNumberedSave, withoutSave } from "./numbered-saves.ts";
import { hasEarlierSave, type SiteTrees } from "./saves.ts";

/** A snapshot from before the newest. Some copies, such as this machine's, retain only its checkpoint. */
export interface OlderSnapshot extends Pick<SiteTrees, "checkpoint"> {
  readonly output?: SiteTrees["output"] | undefined;
  /** Unix time. */
  readonly takenAt: number;
}

export interface PreviousSave extends SiteTrees {
  /** Set for an older snapshot. */
  readonly takenAt?: number;
  /** Set for the newest snapshot, which then lacks these paths. */
  readonly leftOut?: readonly string[];
}

/**
 * Prefers an older snapshot, whose files have existed together. Snapshots skip saves that follow each other quickly, so
 * there may be none with the previous save, and the newest one is then used without its last numbered save.
 */
export async function findPreviousSave(
  key: TaskKey,
  newest: SiteTrees,
  older: AsyncIterable<OlderSnapshot>,
): Promise<PreviousSave | undefined> {
  const numbered = newestNumberedSave(newest);
  for await (const { output = newest.output, ...snapshot } of older) {
    const trees = { ...snapshot, output };
    if (hasEarlierSave(trees, newest) && (!numbered || endsWithSaveBefore(trees, numbered))) return trees;
  }
  return numbered && { ...(await withoutSave(key, newest, numbered)), leftOut: [...numbered.paths.keys()] };
}
