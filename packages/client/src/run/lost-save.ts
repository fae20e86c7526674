/** Notices that a resume would start from less than its runs are known to have saved. */

import type { TaskWarning } from "@dekuper/protocol";
import type { InternalOverview } from "./overview.ts";
import { type FoundWork, MAX_SEARCHED_RUNS } from "./saved-work.ts";
import { shortIdOf } from "./submission.ts";

/** `searched` has the runs among which `found` was chosen, newest first. */
export function lostSaveWarnings(
  searched: readonly InternalOverview[],
  found: FoundWork | undefined,
): TaskWarning[] {
  const hasCheckpoint = found?.saved.checkpoints.flat().some(Boolean);
  const newest = found && (found.passed ?? found.from);
  // The search skips some of the runs before the newest one with any saved work, so their saves may well exist.
  const lost = searched
    .slice(0, newest ? searched.indexOf(newest) + 1 : MAX_SEARCHED_RUNS)
    .filter((run) => run !== found?.from || !hasCheckpoint)
    .find(({ record }) => record?.saved?.hasCheckpoint || (!found && record?.saved?.hasFiles));
  if (lost === undefined) return [];
  const what = lost.record?.saved?.hasCheckpoint ? "checkpoint" : "saved files";
  const start =
    found === undefined
      ? "from the beginning"
      : hasCheckpoint
        ? `from the older checkpoint of run ${shortIdOf(found.from)}`
        : "without a checkpoint";
  const message = `Neither its provider nor this machine can supply the ${what} of run ${shortIdOf(lost)}, so the task would start ${start}.`;
  return [{ kind: "save-lost", message }];
}
