/**
 * Decides when it is safe to take a snapshot. Unless a script asks for one itself (a commit), the node has to infer from
 * file activity and logged training steps that no checkpoint is half-written, and that all workers are at the same
 * checkpoint. If no such moment comes in time, it takes the snapshot anyway and marks it as `forced`.
 */

import type { WorkerFileState } from "../../cluster/driver.ts";
import type { SnapshotKind } from "../../storage/journal/leases.ts";

/**
 * How long to wait for a safe moment before forcing a snapshot. `large` applies to large files, unless the last snapshot
 * was forced too.
 */
export const FORCE_SNAPSHOT_AFTER_SECONDS = { usual: 60, large: 300 } as const;
/**
 * Seconds without writes after which a checkpoint counts as complete, if neither earlier checkpoints nor a later training
 * step show that it is.
 */
export const CHECKPOINT_SETTLE_SECONDS = { alone: 2, usual: 4, large: 45 } as const;
/**
 * Workers are assumed to checkpoint independently once they have been out of sync for this long, or for this many saves of
 * the slowest.
 */
export const CHECKPOINT_SKEW_LIMITS = { seconds: 600, saves: 5 } as const;

/**
 * Tracks workers that are at different checkpoints: since when, the slowest worker's number of saves, and how often that
 * number has risen.
 */
export interface CheckpointSkew {
  readonly since: number;
  readonly count: number;
  readonly changes: number;
}

/** What the timing of a snapshot depends on, besides the workers' file activity. Times are in Unix seconds. */
export interface SnapshotTimingContext {
  readonly now: number;
  /** When the node began waiting for a safe moment to take the snapshot. */
  readonly since: number;
  /** When the log last showed a new training step. */
  readonly steppedAt?: number | undefined;
  /** The task's `grace` period, used as an estimate of how long it takes to write a checkpoint. */
  readonly graceSeconds: number;
  /** The kind of the snapshot that a restart would currently resume from. */
  readonly current?: SnapshotKind | undefined;
  readonly apart?: CheckpointSkew | undefined;
}

/** Returns the kind that a snapshot taken now would have, or undefined if the node should wait for a better moment. */
export function decideSnapshotKind(
  moments: readonly WorkerFileState[],
  facts: SnapshotTimingContext,
): SnapshotKind | undefined {
  const { now, since, steppedAt, graceSeconds, current, apart } = facts;
  const all = moments.map(({ activity }) => activity);
  const has = (phase: string): boolean => all.some((one) => one.phase === phase);
  const isApart =
    apart !== undefined &&
    now - apart.since < CHECKPOINT_SKEW_LIMITS.seconds &&
    apart.changes < CHECKPOINT_SKEW_LIMITS.saves;

  if (moments.every(({ hasEnded }) => hasEnded)) {
    const end = current === "commit" ? current : "end"; // so that the next attempt also waits for the script's commits
    if (all.every(({ phase }) => phase === "finished")) return end;
    if (has("starting")) return "unsaved";
    if (has("saving") || isApart) return "cut";
    const haveSaversFinished = moments.every(
      ({ activity, saves }) => activity.phase === "finished" || hasNoSaves(saves),
    );
    if (has("finished") && !has("unsure") && haveSaversFinished) return end;
    if (current === "commit") return "unsaved";
    return has("unsure") ? "forced" : "preferred";
  }

  if (has("starting")) return undefined;
  if (moments.some(({ isCommitting }) => isCommitting)) return "commit";
  if (current === "commit") return undefined;
  const isAlone = moments.length === 1 && steppedAt === undefined;
  const isSettled = ({ phase, quietMs, isLarge }: WorkerFileState["activity"]): boolean => {
    if (phase !== "unsure") return phase !== "saving";
    const patience = isLarge && steppedAt !== undefined ? "large" : isAlone ? "alone" : "usual";
    return (steppedAt ?? 0) > now - quietMs / 1000 || quietMs / 1000 >= CHECKPOINT_SETTLE_SECONDS[patience];
  };
  if (all.every(isSettled) && !isApart) return "preferred";
  const isLong = current !== "forced" && all.some(({ isLarge }) => isLarge);
  const patience = isLong
    ? Math.max(FORCE_SNAPSHOT_AFTER_SECONDS.large, graceSeconds)
    : FORCE_SNAPSHOT_AFTER_SECONDS.usual;
  return now - since >= patience ? "forced" : undefined;
}

/**
 * Tracks whether workers are at different checkpoints. Returns undefined if they are in sync, meaning that they have all
 * written each shared series of files the same number of times.
 */
export function trackCheckpointSkew(
  moments: readonly WorkerFileState[],
  before: CheckpointSkew | undefined,
  now: number,
): CheckpointSkew | undefined {
  const counts = Map.groupBy(
    moments.flatMap(({ saves }) => Object.entries(saves)),
    ([series]) => series,
  );
  const uneven = [...counts.values()]
    .map((entries) => entries.map(([, count]) => count))
    .filter((all) => Math.min(...all) < Math.max(...all));
  if (uneven.length === 0) return undefined;
  const count = Math.max(...uneven.map((all) => Math.min(...all)));
  const { since = now, changes = 0 } = before ?? {};
  return { since, count, changes: changes + Number(before !== undefined && count > before.count) };
}

const hasNoSaves = (saves: WorkerFileState["saves"]): boolean => Object.keys(saves).length === 0;
