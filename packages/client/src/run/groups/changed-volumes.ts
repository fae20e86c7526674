/**
 * Notices that a repeated sweep would rank trials which had different data in a volume. It asks rather than starts them
 * over, because the other run may have written files that no trial reads.
 */

import { msg, option, type TaskWarning, taskWarning } from "@dekuper/protocol";
import { findMissedChange } from "../../data/volumes/changes.ts";
import { historyFromSurvey, surveyVolumes } from "../../data/volumes/list.ts";
import { namedVolumesOf } from "../../data/volumes/project.ts";
import { formatPathList } from "../../lease/resume/resume-task.ts";
import type { Account } from "../account.ts";
import { ordersIn } from "../record.ts";
import type { RunOptions } from "../submission.ts";
import type { MatchedSweep } from "./match-trials.ts";

export async function changedVolumeWarnings(
  account: Account,
  { entries, unlisted }: MatchedSweep,
  { onlyFailed, signal }: RunOptions,
): Promise<TaskWarning[]> {
  const { project } = entries[0]?.task ?? {};
  const earlier = entries.flatMap(({ match }) => match?.follows ?? []);
  // Attaching to a sweep that is under way decides nothing, and `onlyFailed` keeps successes whatever their data.
  const isAttaching =
    earlier.length === entries.length && earlier.some(({ isActive, end }) => isActive && !end);
  if (!project?.named.length || earlier.length === 0 || isAttaching || onlyFailed) return [];
  const trials = [...unlisted, ...entries.flatMap(({ match }) => match?.attempts ?? [])];
  const ownOrders = new Set(
    trials.flatMap(({ record, leases }) => [...ordersIn(record), ...leases.map(({ taskId }) => taskId)]),
  );
  const only = namedVolumesOf(project);
  const search = { ...account.access(), only, signal };
  const survey = await surveyVolumes(search);
  const warnings: TaskWarning[] = [];
  for (const volume of only) {
    const starts = earlier
      .flatMap(({ record }) => record.run?.leases[0]?.volumes?.named ?? [])
      .filter(({ name }) => name === volume.name);
    const saves = historyFromSurvey(survey, volume).saves.filter(({ taskId }) => !ownOrders.has(taskId));
    const change = await findMissedChange(search, saves, starts);
    if (change === undefined) continue;
    const what = change.paths.length > 0 ? `${formatPathList(change.paths, 3)} in ` : "";
    warnings.push(
      taskWarning(
        "volume-changed",
        msg`Run ${change.taskId.slice(0, 10)} has changed ${what}the volume ${volume.name} since earlier trials began, so they may have had other data. To run them again, add ${option("rerun")}.`,
      ),
    );
  }
  return warnings;
}
