/** Picks the earlier run whose files a task takes. An id or a chosen name can mean another project's, which gets a warning. */

import type { EarlierRun, EarlierRuns } from "../task/sources/run-inputs.ts";
import type { InternalOverview } from "./overview.ts";
import { otherProjectOf, runsMeantIn } from "./projects.ts";
import type { Origin } from "./record.ts";
import { type RunOptions, reportMessage, shortIdOf } from "./submission.ts";

type PickedRun = Pick<EarlierRun, "taskId" | "id" | "name"> & Pick<InternalOverview, "record">;

/** The steps of one repository may lie in different folders, so those get no warning. */
export async function warnOfOtherProject(options: RunOptions, run: PickedRun, here: Origin): Promise<void> {
  const { taskId, id = taskId, name, record } = run;
  const other = record?.origin.root === here.root ? undefined : otherProjectOf(record, here);
  if (other !== undefined)
    await reportMessage(
      options,
      `${name} (${shortIdOf({ id })}) is a run of another project, ${other}.`,
      true,
    );
}

/** Implements `EarlierRuns.pick` for a task of the project `here`. It warns only once, because a task may be loaded again. */
export function runPickerFor(here: Origin, options: RunOptions): EarlierRuns["pick"] {
  const reported = new Set<string>();
  return async (called) => {
    const runs: ((typeof called)[number] & PickedRun & { id: string })[] = called.map((run) => ({
      id: run.taskId,
      ...run,
    }));
    const picked = runsMeantIn(runs, called[0]?.name ?? "", here);
    const [run] = picked;
    if (run !== undefined && !reported.has(run.name)) {
      reported.add(run.name);
      await warnOfOtherProject(options, run, here);
    }
    return picked;
  };
}
