/** Strategies for choosing a snapshot from a site's `SnapshotList`. */
import { DekuperError, type Digest, isDekuperError } from "@dekuper/protocol";
import type { Snapshot, SnapshotList } from "./snapshot-list.ts";

export const noEarlierSaveError = (): DekuperError =>
  new DekuperError("NOT_FOUND", "Neither a provider nor this machine has a save from before a restart.", {
    hint: "It goes once the steps have come further, or with the result. Look for `earlier-1` in the result folder.",
  });

/** Yields the snapshots that a restart can use, best first. */
export async function* restartCandidates(list: SnapshotList): AsyncGenerator<Snapshot> {
  let hasMoved = false;
  // Until the run saves again, its newest state is at a former provider: the one it moved from, or a lost one that has
  // returned.
  const entries = list.entries(async ({ isMoved = false, progress, node }) => {
    if (hasMoved) return false;
    hasMoved = isMoved;
    const isNewer = (await list.copies()).every(({ takenAt }) => takenAt <= (progress?.at ?? 0));
    return isNewer && (isMoved || list.sources.links?.isSilent?.(node) === false);
  });
  for await (const snapshot of entries) if (snapshot.role === "latest") yield snapshot;
}

/** Yields the snapshots that may have the save before the newest, best first. */
export async function* previousCandidates(list: SnapshotList): AsyncGenerator<Snapshot> {
  for await (const snapshot of list.entries(({ isMoved = false }) => isMoved))
    if (snapshot.role === "latest" || snapshot.role === "previous") yield snapshot;
  yield* list.formerUploads();
}

/** Picks the snapshot with the newest checkpoint or, with `isPrevious`, the second-newest. */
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

/** Picks the snapshot with the highest training step among those taken before a restart. */
export async function pickBeforeRestart(list: SnapshotList): Promise<Snapshot | undefined> {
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
    // A snapshot that cannot be read is no candidate.
    if (await snapshot.read(digest).then(Boolean, () => list.sources.signal?.throwIfAborted()))
      best = snapshot;
  }
  if (best === undefined && list.silence !== undefined) throw list.silence;
  return best;
}

/** Picks the latest files that were not used for a restart. */
export async function pickFilesAfterSnapshot(list: SnapshotList): Promise<Snapshot | undefined> {
  for await (const snapshot of list.entries(({ isMoved = false }) => isMoved))
    if (snapshot.role === "newer") return snapshot;
  if (list.silence !== undefined) throw list.silence;
  return undefined;
}
