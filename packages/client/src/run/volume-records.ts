/** Remembers in the run records when each named volume was last saved, so that a later launch notices if it is gone. */

import { listCopiesAtNode, type VolumeSearch } from "../data/volumes/list.ts";
import { namedVolumesOf } from "../data/volumes/project.ts";
import { type LeaseVolumes, projectOfVolumes, type VolumeName } from "../model/volume-keys.ts";
import type { Account } from "./account.ts";
import type { RunRecord } from "./record.ts";
import type { StepContext } from "./steps/context.ts";

type NamedVolume = LeaseVolumes["named"][number];

/** Adds fields to a record's named volumes. Returns the same record if there are none to add. */
function withVolumeFields(
  record: RunRecord,
  fieldsOf: (volume: Omit<VolumeName, "kind">) => Partial<NamedVolume> | undefined,
): RunRecord {
  const { run } = record;
  const [lease, ...others] = run?.leases ?? [];
  if (run === undefined || lease?.volumes === undefined) return record;
  const { project, named } = lease.volumes;
  const added = named.map(({ name }) => fieldsOf({ project: projectOfVolumes(project), name }));
  if (!added.some(Boolean)) return record;
  const volumes = { ...lease.volumes, named: named.map((one, at) => ({ ...one, ...added[at] })) };
  return { ...record, run: { ...run, leases: [{ ...lease, volumes }, ...others] } };
}

/** Asks an ended run's provider when it last saved each of the run's volumes. */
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
      return copy && { lastSavedAt: copy.volume.savedAt };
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
