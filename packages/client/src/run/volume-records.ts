/** Remembers in the run records when each named volume was last saved, so that a later launch notices if it is gone. */

import { listCopiesAtNode, type VolumeSearch } from "../data/volumes/list.ts";
import { namedVolumesOf, type VolumeLease } from "../data/volumes/project.ts";
import { type LeaseVolumes, projectOfVolumes, type VolumeName } from "../model/volume-keys.ts";
import type { Account } from "./account.ts";
import type { RunRecord } from "./record.ts";
import type { StepContext } from "./steps/context.ts";

type NamedVolume = LeaseVolumes["named"][number];

/** Returns the lease that has a run's volumes, even after the run's deletion. */
export const volumeLeaseOf = ({ run, deletion }: RunRecord): VolumeLease | undefined =>
  run?.leases[0] ?? deletion?.volumeLease;

/** Adds fields to a record's named volumes. Returns the same record if there are none to add. */
function withVolumeFields(
  record: RunRecord,
  fieldsOf: (volume: Omit<VolumeName, "kind">) => Partial<NamedVolume> | undefined,
): RunRecord {
  const { run, deletion } = record;
  const before = volumeLeaseOf(record)?.volumes;
  if (before === undefined) return record;
  const added = before.named.map(({ name }) => fieldsOf({ project: projectOfVolumes(before.project), name }));
  if (!added.some(Boolean)) return record;
  const volumes = { ...before, named: before.named.map((one, at) => ({ ...one, ...added[at] })) };
  if (deletion?.volumeLease)
    return { ...record, deletion: { ...deletion, volumeLease: { ...deletion.volumeLease, volumes } } };
  const leases = run?.leases.map((lease, site) => (site === 0 ? { ...lease, volumes } : lease)) ?? [];
  return { ...record, run: run && { ...run, leases } };
}

/** Asks an ended run's provider when it last saved each of the run's volumes, and how long it keeps them. */
export async function recordVolumeSaves(
  { record, update }: Pick<StepContext, "record" | "update">,
  search: VolumeSearch,
): Promise<void> {
  const { node, volumes } = record.run?.leases[0] ?? {};
  if (node === undefined || volumes === undefined) return;
  const only = namedVolumesOf({ name: volumes.project, named: volumes.named });
  const copies = await listCopiesAtNode({ ...search, only }, { node });
  await update((now) =>
    withVolumeFields(now, ({ name }) => {
      const copy = copies.find(({ volume }) => volume.name === name);
      return copy && { lastSavedAt: copy.volume.savedAt, keptUntil: copy.volume.keptUntil };
    }),
  );
}

/** Records that the user has removed these volumes, so that the next launch starts them empty without a question. */
export async function recordVolumeRemoval(
  account: Pick<Account, "records" | "update">,
  removed: readonly VolumeName[],
): Promise<void> {
  const mark = (record: RunRecord): RunRecord =>
    withVolumeFields(record, ({ project, name }) =>
      removed.some((one) => one.kind === "named" && one.project === project && one.name === name)
        ? { isRemoved: true }
        : undefined,
    );
  for (const record of await account.records())
    if (mark(record) !== record) await account.update(record.id, mark);
}
