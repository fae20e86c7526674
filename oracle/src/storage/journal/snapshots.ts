/**
 * Pure rules for which snapshots a lease retains, and which one a restart resumes from. A forced snapshot may contain a
 * half-written checkpoint, so the last good snapshot is retained as its fallback. Snapshots of the kinds `cut`,
 * `unsaved` and `skipped` are never resumed from, but the consumer can still download them. Any snapshot may hold a save
 * that does not load, so the last one from before the newest save is retained too, while there is disk space.
 */

import type { BundleInfo } from "@dekuper/protocol";
import { isFallbackBetter, type SnapshotInfo } from "@dekuper/protocol";
import type { StoredBundle, StoredLeaseState, StoredSnapshot } from "./lease-record.ts";

/**
 * A forced (possibly half-written) snapshot counts as loadable once an attempt resumed from it logs progress or runs this
 * long.
 */
export const SNAPSHOT_PROBATION_SECONDS = 600;

type LeaseSnapshotState = Omit<StoredLeaseState, "steps">;

/**
 * Returns the snapshot that a restart would resume from. Until the lease has taken one, this is the snapshot that it
 * started from.
 */
export function currentSnapshotOf({
  snapshot,
  checkpoint,
  output,
  earlier,
  startedAt = 0,
}: LeaseSnapshotState): StoredSnapshot {
  if (snapshot !== undefined) return { ...snapshot, checkpoint, output };
  const released = checkpoint ?? output;
  if (released !== undefined) return { kind: "preferred", takenAt: released.takenAt, checkpoint, output };
  const given = earlier?.attempt === 0 ? earlier : undefined;
  return {
    kind: "start",
    takenAt: startedAt,
    step: given?.step,
    checkpoint: given?.checkpoint,
    output: given?.output,
  };
}

/** Returns the changes to a lease's state after a snapshot was taken. */
export function changesForSnapshot(
  facts: LeaseSnapshotState,
  taken: StoredSnapshot,
  hasStepped: boolean,
): Partial<StoredLeaseState> {
  const { attempt, fallback, newer } = facts;
  const current = currentSnapshotOf(facts);
  if (taken.kind === "skipped") return { ...asCurrentSnapshot(current), newer: { ...taken, attempt } };
  if (taken.kind === "cut" || taken.kind === "unsaved") {
    // The commands ended mid-checkpoint, so a recent forced snapshot probably holds the same half-written checkpoint.
    const isBetter = taken.kind === "cut" && isFallbackBetter(current, fallback);
    const kept = (isBetter && fallback) || current;
    return {
      ...asCurrentSnapshot(kept),
      ...(isBetter && { fallback: undefined }),
      ...(taken.kind === "cut" && { tornAttempt: attempt }),
      ...(!hasSameBundles(taken, kept) && { newer: { ...taken, attempt } }),
      // Drop the previous checkpoint to make disk space for the newer files.
      ...(taken.checkpoint &&
        taken.checkpoint.digest !== kept.checkpoint?.digest && {
          previousCheckpoint: undefined,
          previous: undefined,
        }),
    };
  }
  const isOnTrial = !hasStepped && taken.kind !== "commit" && isResumeUnverified(facts, taken.takenAt);
  const isNewCheckpoint = taken.checkpoint?.digest !== current.checkpoint?.digest;
  const isForced = taken.kind === "forced";
  const isPassed = newer?.kind !== "forced" && (newer?.attempt === attempt || isNewCheckpoint);
  return {
    ...asCurrentSnapshot(taken),
    fallback: isForced || isOnTrial ? (fallback ?? current) : undefined,
    ...(isNewCheckpoint && { previousCheckpoint: (isForced && fallback?.checkpoint) || facts.checkpoint }),
    ...(hasNewSave(facts, taken, hasStepped) && {
      previous: (isForced && fallback) || current,
    }),
    ...(isPassed && { newer: undefined }),
  };
}

/** Tells whether the current snapshot becomes the previous one. */
function hasNewSave(facts: LeaseSnapshotState, taken: StoredSnapshot, hasStepped: boolean): boolean {
  const current = currentSnapshotOf(facts);
  const isSameSave = taken.savedAtMs !== undefined && taken.savedAtMs === current.savedAtMs;
  if (isSameSave || hasSameBundles(taken, current)) return false;
  if (taken.checkpoint?.digest !== current.checkpoint?.digest) return true;
  // Another pass of the same copy only adds scratch data.
  if (taken.takenAt === current.takenAt && taken.hold === current.hold) return false;
  // A restarted command may write some files before it fails to load its save.
  const { attempt, round } = facts;
  const isRestart = attempt > (round?.firstAttempt ?? 1);
  const hasLoaded =
    hasStepped ||
    taken.kind === "commit" ||
    !isResumeUnverified({ ...facts, trialAttempt: attempt }, taken.takenAt);
  return !isRestart || hasLoaded;
}

/**
 * Tells whether the current attempt resumed from a forced (possibly half-written) snapshot and has yet to prove that it
 * loaded.
 */
export function isResumeUnverified(
  { trialAttempt, attempt, attempts }: Pick<StoredLeaseState, "trialAttempt" | "attempt" | "attempts">,
  now = 0,
): boolean {
  const { steps, from = now, to = now } = attempts?.find((one) => one.attempt === attempt) ?? {};
  return (
    trialAttempt === attempt && !(steps && steps.last > steps.first) && to - from < SNAPSHOT_PROBATION_SECONDS
  );
}

/** Returns the changes that make the next restart resume from the fallback. The forced snapshot can still be downloaded. */
export function changesForFallback(facts: LeaseSnapshotState): Partial<StoredLeaseState> {
  const { fallback, attempt } = facts;
  if (fallback === undefined) return {};
  return {
    ...asCurrentSnapshot(fallback),
    fallback: undefined,
    previousCheckpoint: undefined,
    previous: undefined,
    newer: { ...currentSnapshotOf(facts), kind: "forced", attempt },
    fallbackAttempt: attempt + 1,
  };
}

/** Returns all bundles of a folder that the lease must retain, except for `previousCheckpoint`. */
export function retainedBundlesOf(
  facts: LeaseSnapshotState,
  folder: "checkpoint" | "output",
): (StoredBundle | undefined)[] {
  return [facts, facts.earlier, facts.fallback, facts.newer, facts.previous, facts.sound].map(
    (snapshot) => snapshot?.[folder],
  );
}

export const hasSameBundles = (one: StoredSnapshot, other: StoredSnapshot): boolean =>
  one.checkpoint?.digest === other.checkpoint?.digest && one.output?.digest === other.output?.digest;

export const asCurrentSnapshot = ({
  checkpoint,
  output,
  ...snapshot
}: StoredSnapshot): Partial<StoredLeaseState> => ({
  snapshot,
  checkpoint,
  output,
});

export const bundleInfoOf = ({ digest, size, takenAt }: StoredBundle): BundleInfo => ({
  digest,
  size,
  takenAt,
});

export function snapshotInfoOf({ kind, takenAt, step, checkpoint, output }: StoredSnapshot): SnapshotInfo {
  return {
    kind,
    takenAt,
    step,
    checkpoint: checkpoint && bundleInfoOf(checkpoint),
    output: output && bundleInfoOf(output),
  };
}
