/**
 * Copies frozen files to the node's disk, and records them as a snapshot.
 *
 * When an attempt ends, its pods may vanish at any moment, and scratch data (the home and temporary folders) must not
 * cost the run its save. Such a snapshot is therefore recorded several times, each time with more of the scratch data.
 * Whenever the pods vanish, only the largest scratch folders are missing.
 */

import type { LossEvidence } from "../storage/journal/divergence.ts";
import type { LeaseRecord, StoredSnapshot } from "../storage/journal/leases.ts";
import { currentSnapshotOf, hasSameBundles } from "../storage/journal/snapshots.ts";
import { type BundleCopier, type BundleDeps, type CopyJob, SNAPSHOT_FOLDERS } from "./bundles.ts";
import type { FrozenFiles } from "./freezing.ts";
import { saveTimeOf } from "./save-time.ts";
import { taskKeyFromSecrets } from "./task-data.ts";

/** The scratch data that each worker may send in the first pass. It must match agent/internal/sealed/scratch.go. */
export const FIRST_SCRATCH_BYTES = 8 * 2 ** 20;
const SCRATCH_GROWTH_PER_PASS = 8;

export interface SavedStepDeps {
  /** Returns the training step that a lease had reached at a time, in Unix milliseconds. */
  readonly stepAt?: (lease: LeaseRecord, timeMs: number) => number | undefined;
  /** Returns what a lease's log says about its saves. `hasEnded` means that the commands have exited. */
  readonly lossesOf?: (lease: LeaseRecord, hasEnded: boolean) => LossEvidence | undefined;
}

/** Returns the scratch budget of each pass before the complete one. There are none unless a worker has much to send. */
export function scratchBudgetsOf({ moments }: FrozenFiles): number[] {
  const most = Math.max(0, ...moments.map((moment) => moment?.scratchBytes ?? 0));
  const budgets: number[] = [];
  for (let bytes = FIRST_SCRATCH_BYTES; bytes < most; bytes *= SCRATCH_GROWTH_PER_PASS) budgets.push(bytes);
  return budgets;
}

/** Returns the size of the files that the workers must save, without scratch data. */
function frozenBytesOf({ envelope }: LeaseRecord, { frozen, skipsCheckpoint }: CopyJob): number {
  return frozen.moments.reduce(
    (sum, held) =>
      sum +
      (skipsCheckpoint ? 0 : (held?.bytes ?? 0)) +
      Math.min(held?.output.bytes ?? 0, envelope.outputBytes),
    0,
  );
}

/** Makes one pass. Returns undefined if the snapshot was discarded because a file changed during the copy. */
export async function copySnapshot(
  given: LeaseRecord,
  job: CopyJob,
  bundles: BundleCopier,
  {
    journal,
    blobs,
    allocator,
    log,
    stepAt,
    lossesOf,
  }: Pick<BundleDeps, "journal" | "blobs" | "allocator" | "log"> & SavedStepDeps,
): Promise<StoredSnapshot | undefined> {
  const lease = journal.find(given) ?? given;
  const { taskId, index } = lease;
  const { frozen } = job;
  const { takenAt, hold, steps } = frozen;
  await allocator?.admitSnapshot(lease, frozenBytesOf(lease, job));
  const copyingCheckpoint = bundles.copy(lease, "checkpoint", job);
  // The scratch data comes at the end of the output, and must not compete with the checkpoint.
  if (job.scratchBytes === undefined && scratchBudgetsOf(frozen).length > 0)
    await Promise.allSettled([copyingCheckpoint]);
  const copies = await Promise.allSettled([copyingCheckpoint, bundles.copy(lease, "output", job)]);
  const [checkpoint, output] = copies.map((copy, at) => {
    if (copy.status === "fulfilled") return copy.value;
    if (SNAPSHOT_FOLDERS[at] === "output" || !job.mayLackCheckpoint) throw copy.reason;
    return "void" as const;
  });
  if (output === "void" || (checkpoint === "void" && !frozen.hasEnded)) {
    log.warn({ taskId, index, kind: frozen.kind }, "snapshot-discarded");
    return undefined;
  }
  const folders = { checkpoint: checkpoint === "void" ? undefined : checkpoint, output };
  const savedAtMs = lease.key && (await saveTimeOf(lease, folders, taskKeyFromSecrets(lease.key), blobs));
  const before = journal.find(lease) ?? lease;
  const current = currentSnapshotOf(before);
  const kindWithoutCheckpoint = job.skipsCheckpoint ? "skipped" : "unsaved";
  const stepOfSave = (at: number) => (at === current.savedAtMs ? current.savedStep : stepAt?.(lease, at));
  const taken: StoredSnapshot = {
    kind: checkpoint === "void" && frozen.kind !== "cut" ? kindWithoutCheckpoint : frozen.kind,
    takenAt,
    hold,
    step: steps?.last ?? current.step,
    savedAtMs,
    savedStep: savedAtMs === undefined ? undefined : stepOfSave(savedAtMs),
    ...folders,
  };
  const hasNews = !hasSameBundles(taken, current);
  if (hasNews || frozen.hasEnded || taken.kind === "commit" || before.fallback !== undefined)
    journal.recordSnapshot(
      lease,
      taken,
      steps !== undefined && steps.last > steps.first,
      lossesOf?.(before, frozen.hasEnded),
    );
  for (const folder of SNAPSHOT_FOLDERS) {
    const { digest, size } = taken[folder] ?? {};
    if (digest !== undefined && digest !== current[folder]?.digest)
      log.info({ taskId, index, folder, digest, size, kind: taken.kind }, "snapshot-taken");
  }
  await bundles.supersede(before, job);
  return taken;
}
