/** Warnings about a run's volumes, shown before it starts and after it ends. */
import type { TaskSpec, TaskWarning } from "@dekuper/protocol";
import type { OrderedLease } from "../../model/run.ts";
import { describeConflict } from "./conflicts.ts";
import { listVolumes, type VolumeSearch } from "./list.ts";
import { namedVolumesOf, type Project } from "./project.ts";

/** Warns that a run starts without a volume's latest data, because the provider that has it was lost. */
export function missedVolumeWarning(name: string, provider: string, hasCopy: boolean): string {
  return (
    `The volume ${name} was last at ${provider}, which does not answer. So it begins ${hasCopy ? "with an older copy" : "empty"}. ` +
    `If ${provider} returns, the next run gets the files of both.`
  );
}

function lostSaveWarning(name: string, savedAt: number, hasCopy: boolean): string {
  const day = new Date(savedAt * 1_000).toISOString().slice(0, 10);
  return (
    `The volume ${name} was saved on ${day}, but that save has expired, was removed, or is at a provider that does not answer. ` +
    `So it begins ${hasCopy ? "with an older copy" : "empty"}.`
  );
}

export function volumeWarnings(
  project: Pick<Project, "named"> | undefined,
  { mounts }: Pick<TaskSpec, "mounts">,
): TaskWarning[] {
  return (project?.named ?? []).flatMap(({ name, newest, missed, lostSaveAt }, at) => [
    ...(missed
      ? [{ kind: "volume-missed", message: missedVolumeWarning(name, missed, newest !== undefined) }]
      : []),
    ...(lostSaveAt
      ? [{ kind: "volume-missed", message: lostSaveWarning(name, lostSaveAt, newest !== undefined) }]
      : []),
    ...(newest?.conflicts
      ? [{ kind: "volume-conflict", message: describeConflict(name, newest.conflicts, mounts?.[at]) }]
      : []),
  ]);
}

/** Describes conflicts in a finished run's volumes, if other runs overlapped with it. Queries only those runs' nodes. */
export async function conflictWarningsAfterRun(
  search: VolumeSearch,
  { taskId, volumes }: Pick<OrderedLease, "taskId" | "volumes">,
  { mounts }: Pick<TaskSpec, "mounts">,
): Promise<string[]> {
  if (!volumes?.named.length) return [];
  const runs = await search.market.runs(search.key.account.address);
  const { orderedAt = 0 } = runs.find((run) => run.taskId === taskId) ?? {};
  const beside = runs.filter(({ endedAt = orderedAt }) => endedAt >= orderedAt);
  if (beside.length < 2) return [];
  const nodesOf = (some: typeof runs) => some.flatMap(({ leases }) => leases.map(({ node }) => node));
  const asked = new Set(nodesOf(beside));
  const only = namedVolumesOf({ name: volumes.project, named: volumes.named });
  const unasked = nodesOf(runs).filter((node) => !asked.has(node));
  const found = await listVolumes({ ...search, otherKeys: [], only, unasked });
  return only.flatMap(({ name }, at) => {
    const { conflicts } = found.volumes.find((volume) => volume.name === name) ?? {};
    return conflicts ? describeConflict(name, conflicts, mounts?.[at]) : [];
  });
}
