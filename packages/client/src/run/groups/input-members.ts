import type { AccountSigner } from "../account.ts";
import type { InternalOverview, RunOverview } from "../overview.ts";
import { warnOfOtherProject } from "../pick-run.ts";
import { runsMeantIn } from "../projects.ts";
import type { Origin } from "../record.ts";
import type { RunOptions } from "../submission.ts";
import { isGroup, type NameMatcher, pickRunOrGroup } from "./group.ts";

/** Returns the runs of the group that a `run://` input means, or undefined if it means a single run. */
export async function findInputMembers(
  access: AccountSigner,
  name: string,
  here: Origin,
  options: RunOptions,
): Promise<RunOverview[] | undefined> {
  const runs = await access.list();
  if (!runs.some(({ sweep }) => sweep === name)) return undefined;
  const newest = (all: readonly InternalOverview[], isCalled: NameMatcher) =>
    runsMeantIn(
      all.filter((run) => isCalled(run, name)),
      name,
      here,
    )[0] as RunOverview;
  const found = pickRunOrGroup(runs, name, newest);
  if (!isGroup(found)) return undefined;
  const members = found.members.map(({ run }) => run);
  await warnOfOtherProject(options, members[0] as RunOverview, here);
  return members;
}
