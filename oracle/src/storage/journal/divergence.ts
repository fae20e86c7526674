/**
 * Pure rules that keep a diverged training from overwriting its last good save. The lease retains the newest snapshot that
 * the log vouches for as `sound`. While the loss stays NaN, that is the one to resume from, and later files go to `newer`.
 */

import { isFallbackBetter } from "@dekuper/protocol";
import type { StoredLeaseState, StoredSnapshot } from "./lease-record.ts";
import { asCurrentSnapshot, changesForSnapshot, currentSnapshotOf, hasSameBundles } from "./snapshots.ts";

/** What a run's log says about its saves. */
export interface LossEvidence {
  /** Files written until this time, in Unix milliseconds, have no NaN in their weights. */
  readonly soundUntilMs: number;
  readonly isDiverged: boolean;
}

/** Like `changesForSnapshot`, for a run whose log has a training loss. */
export function changesForJudgedSnapshot(
  facts: StoredLeaseState,
  taken: StoredSnapshot,
  hasStepped: boolean,
  evidence: LossEvidence,
): Partial<StoredLeaseState> {
  const sound = soundSnapshotOf(facts, taken, evidence);
  const back = evidence.isDiverged ? rollback(facts, sound, taken) : undefined;
  return { ...(back ?? changesForSnapshot(facts, taken, hasStepped)), sound };
}

/** Returns the changes for a run whose last snapshot was taken before the end of its log was read. */
export function changesForLateDivergence(
  facts: StoredLeaseState,
  evidence: LossEvidence,
): Partial<StoredLeaseState> {
  const last = facts.newer?.attempt === facts.attempt ? facts.newer : currentSnapshotOf(facts);
  return rollback(facts, soundSnapshotOf(facts, last, evidence), last) ?? {};
}

function soundSnapshotOf(
  facts: StoredLeaseState,
  taken: StoredSnapshot,
  { soundUntilMs }: LossEvidence,
): StoredSnapshot | undefined {
  let { sound } = facts;
  for (const next of [currentSnapshotOf(facts), taken]) {
    const { kind, takenAt, savedAtMs = Number.POSITIVE_INFINITY } = next;
    // A later snapshot of the same save adds only files that may have been written after the NaN.
    const hasSoundSave = savedAtMs <= soundUntilMs && savedAtMs !== sound?.savedAtMs;
    const isSound =
      kind === "start" ? sound === undefined : (takenAt + 1) * 1000 <= soundUntilMs || hasSoundSave;
    const isWhole =
      !["cut", "unsaved", "skipped", "diverged"].includes(kind) && !isFallbackBetter(next, sound);
    if (isSound && isWhole && !next.isGiven) sound = next;
  }
  return sound;
}

/** Undefined if the sound snapshot has no save, because the later files are then the best that there is. */
function rollback(
  { attempt, previous }: StoredLeaseState,
  sound: StoredSnapshot | undefined,
  taken: StoredSnapshot,
): Partial<StoredLeaseState> | undefined {
  if (sound === undefined || hasSameBundles(sound, taken)) return undefined;
  const hasSave = sound.output !== undefined && (sound.kind === "start" || sound.savedAtMs !== undefined);
  if (sound.checkpoint === undefined && (taken.checkpoint !== undefined || !hasSave)) return undefined;
  const isOlder = previous !== undefined && previous.takenAt < sound.takenAt;
  return {
    ...asCurrentSnapshot(sound),
    newer: { ...taken, kind: "diverged", attempt },
    previous: isOlder ? previous : undefined,
    previousCheckpoint: undefined,
    fallback: undefined,
  };
}
