import type { BundleInfo } from "@dekuper/protocol";
import { isFallbackBetter, type SnapshotInfo } from "@dekuper/protocol/internal";
import type { Facts, StoredBundle, StoredSnapshot } from "./lease-record.ts";

/** A restart from a forced snapshot has worked once it has made steps, or has run for this long. In seconds. */
export const PROOF_SECONDS = 600;

type Saved = Omit<Facts, "steps">;

/** Returns the snapshot that a restart takes. Before a lease's first one, that is what it was started from. */
export function currentOf({ snapshot, checkpoint, output, earlier, startedAt = 0 }: Saved): StoredSnapshot {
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

/** Returns what changes with a new snapshot. */
export function withSnapshot(facts: Saved, taken: StoredSnapshot, hasStepped: boolean): Partial<Facts> {
  const { attempt, fallback, newer } = facts;
  const current = currentOf(facts);
  if (taken.kind === "cut" || taken.kind === "unsaved") {
    // A forced snapshot is probably of the same save.
    const isBetter = taken.kind === "cut" && isFallbackBetter(current, fallback);
    const kept = (isBetter && fallback) || current;
    return {
      ...asCurrent(kept),
      ...(isBetter && { fallback: undefined }),
      ...(taken.kind === "cut" && { tornAttempt: attempt }),
      ...(!isSame(taken, kept) && { newer: { ...taken, attempt } }),
      // The newer files take its room.
      ...(taken.checkpoint &&
        taken.checkpoint.digest !== kept.checkpoint?.digest && { previousCheckpoint: undefined }),
    };
  }
  const isOnTrial = !hasStepped && taken.kind !== "commit" && isUnproven(facts, taken.takenAt);
  const isNewCheckpoint = taken.checkpoint?.digest !== current.checkpoint?.digest;
  const isForced = taken.kind === "forced";
  const isPassed = newer?.kind !== "forced" && (newer?.attempt === attempt || isNewCheckpoint);
  return {
    ...asCurrent(taken),
    fallback: isForced || isOnTrial ? (fallback ?? current) : undefined,
    ...(isNewCheckpoint && { previousCheckpoint: (isForced && fallback?.checkpoint) || facts.checkpoint }),
    ...(isPassed && { newer: undefined }),
  };
}

/** Tells whether the newest attempt began with a forced snapshot, and has not shown yet that it could load it. */
export function isUnproven(
  { trialAttempt, attempt, attempts }: Pick<Facts, "trialAttempt" | "attempt" | "attempts">,
  now = 0,
): boolean {
  const { steps, from = now, to = now } = attempts?.find((one) => one.attempt === attempt) ?? {};
  return trialAttempt === attempt && !(steps && steps.last > steps.first) && to - from < PROOF_SECONDS;
}

/** Makes the fallback the snapshot that a restart takes. The forced one stays fetchable. */
export function fallenBack(facts: Saved): Partial<Facts> {
  const { fallback, attempt } = facts;
  if (fallback === undefined) return {};
  return {
    ...asCurrent(fallback),
    fallback: undefined,
    previousCheckpoint: undefined,
    newer: { ...currentOf(facts), kind: "forced", attempt },
    fallbackAttempt: attempt + 1,
  };
}

/** Returns all bundles that a lease must keep, except for the checkpoint before the last. */
export function bundlesOf(facts: Saved, folder: "checkpoint" | "output"): (StoredBundle | undefined)[] {
  return [facts, facts.earlier, facts.fallback, facts.newer].map((snapshot) => snapshot?.[folder]);
}

export const isSame = (one: StoredSnapshot, other: StoredSnapshot): boolean =>
  one.checkpoint?.digest === other.checkpoint?.digest && one.output?.digest === other.output?.digest;

const asCurrent = ({ checkpoint, output, ...snapshot }: StoredSnapshot): Partial<Facts> => ({
  snapshot,
  checkpoint,
  output,
});

export const infoOf = ({ digest, size, takenAt }: StoredBundle): BundleInfo => ({ digest, size, takenAt });

export function snapshotInfoOf({ kind, takenAt, step, checkpoint, output }: StoredSnapshot): SnapshotInfo {
  return {
    kind,
    takenAt,
    step,
    checkpoint: checkpoint && infoOf(checkpoint),
    output: output && infoOf(output),
  };
}
