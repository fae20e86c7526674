/** The ways to pick one snapshot from a site's list. */
import { DekuperError, type Digest, isDekuperError } from "@dekuper/protocol";
import type { Snapshot, SnapshotList } from "./snapshot-list.ts";

export const noEarlierSave = (): DekuperError =>
  new DekuperError("NOT_FOUND", "Neither a provider nor this machine has a save from before a restart.", {
    hint: "It goes once the steps have come further, or with the result. Look for `earlier-1` in the result folder.",
  });

/** Yields what a restart may take, the best first. */
export async function* forRestart(list: SnapshotList): AsyncGenerator<Snapshot> {
  let hasMoved = false;
  // Until a run has saved again, a provider before has its newest state: the one that it moved from, or a lost one that is back.
  const entries = list.entries(async ({ isMoved = false, progress, node }) => {
    if (hasMoved) return false;
    hasMoved = isMoved;
    const isNewer = (await list.copies()).every(({ takenAt }) => takenAt <= (progress?.at ?? 0));
    return isNewer && (isMoved || list.sources.links?.isSilent?.(node) === false);
  });
  for await (const snapshot of entries) if (snapshot.role === "latest") yield snapshot;
}

/** Picks the newest snapshot with a checkpoint, or the one with the checkpoint before that. */
export async function pickCheckpoint(list: SnapshotList, isPrevious: boolean): Promise<Snapshot | undefined> {
  let newest: Digest | undefined;
  let deleted: unknown;
  for await (const snapshot of list.entries()) {
    const { role, checkpoint } = snapshot;
    if (checkpoint === undefined || !(role === "latest" || (isPrevious && role === "previous"))) continue;
    if (role === "latest") newest ??= checkpoint;
    if (isPrevious && checkpoint === newest) continue;
    try {
      await snapshot.read(checkpoint);
      return snapshot;
    } catch (error) {
      if (!isDekuperError(error, "BLOB_NOT_FOUND") && !isDekuperError(error, "NOT_FOUND")) throw error;
      deleted = error;
    }
  }
  const failure = deleted ?? (newest === undefined ? list.silence : undefined);
  if (failure !== undefined) throw failure;
  return undefined;
}

/** Of the snapshots from before a restart, picks the one that had come furthest. */
export async function pickEarlier(list: SnapshotList): Promise<Snapshot | undefined> {
  let best: Snapshot | undefined;
  const isFurther = (step = -1): boolean =>
    best === undefined || step > (best.step ?? Number.POSITIVE_INFINITY);
  const entries = list.entries(({ progress }) =>
    isFurther(Math.max(-1, ...(progress?.attempts.map(({ steps }) => steps?.last ?? -1) ?? []))),
  );
  for await (const snapshot of entries) {
    const { role, place, step, output, checkpoint } = snapshot;
    const digest = output ?? checkpoint;
    const isEarlier = role === "earlier" || (role === "latest" && place === "former");
    if (digest === undefined || !isEarlier || !isFurther(step)) continue;
    if (await snapshot.read(digest).then(Boolean, () => list.sources.signal?.throwIfAborted()))
      best = snapshot;
  }
  if (best === undefined && list.silence !== undefined) throw list.silence;
  return best;
}

/** Picks the last files that no restart has taken. */
export async function pickNewer(list: SnapshotList): Promise<Snapshot | undefined> {
  for await (const snapshot of list.entries(({ isMoved = false }) => isMoved))
    if (snapshot.role === "newer") return snapshot;
  if (list.silence !== undefined) throw list.silence;
  return undefined;
}
