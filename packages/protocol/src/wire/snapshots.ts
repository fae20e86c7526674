import type { Digest } from "../base/digest.ts";
import { formatSeconds } from "../base/units.ts";
import type { RunStatus } from "./run-status.ts";

/** A consistent snapshot is preferred over a forced one that is less than this much newer, when only one of them can be kept. */
const MAX_FALLBACK_LAG_SECONDS = 900;

/**
 * Returns the bundle from which a restart restores the working folder and /output. If it is the result's bundle, it also
 * contains the logs.
 */
export function restartOutputOf({ newer, result, output }: RunStatus): Digest | undefined {
  return (newer?.isAtEnd ? undefined : result?.statement.delivery) ?? output?.digest;
}

/** Tells whether a site's result is newer than its snapshot, because the task skipped its final checkpoint. */
export const hasSkippedCheckpoint = (status: RunStatus | undefined): boolean =>
  status?.newer?.kind === "skipped";

/** Tells whether a site's snapshot is the last one from before its loss turned NaN, which its newest files do not replace. */
export const isBeforeDivergence = (status: Pick<RunStatus, "newer"> | undefined): boolean =>
  status?.newer?.kind === "diverged";

type SnapshotMetadata = NonNullable<RunStatus["snapshot"]>;

/**
 * Tells whether a forced snapshot, which may be inconsistent, gains too little progress over its fallback to be worth the
 * risk.
 */
export function isFallbackBetter(
  snapshot: SnapshotMetadata | undefined,
  fallback: SnapshotMetadata | undefined,
): boolean {
  if (snapshot?.kind !== "forced" || fallback === undefined || fallback.kind === "start") return false;
  return snapshot.takenAt - fallback.takenAt < MAX_FALLBACK_LAG_SECONDS;
}

const SNAPSHOT_KIND_LABELS: Partial<Record<SnapshotMetadata["kind"], string>> = {
  commit: "committed",
  forced: "forced: it may hold half of a save",
};

/** Describes the oldest snapshot that a restart of these sites would take, such as `12s ago, saved at step 400`. `now` is Unix time. */
export function describeSnapshot(sites: readonly (RunStatus | undefined)[], now: number): string | undefined {
  const instants = sites.flatMap((site): SnapshotMetadata[] => {
    const bundle = site?.checkpoint ?? site?.output;
    return bundle === undefined ? [] : [site?.snapshot ?? { kind: "unknown", takenAt: bundle.takenAt }];
  });
  const [oldest] = instants.sort((one, other) => one.takenAt - other.takenAt);
  if (oldest === undefined) return undefined;
  const { kind, takenAt, step, savedStep } = oldest;
  const age =
    kind === "start" ? "from before this start" : `${formatSeconds(Math.max(0, now - takenAt))} ago`;
  const logged = step !== undefined && `when the log had reached step ${step}`;
  return [age, savedStep === undefined ? logged : `saved at step ${savedStep}`, SNAPSHOT_KIND_LABELS[kind]]
    .filter(Boolean)
    .join(", ");
}

/** Warns if a site's files have waited too long for a snapshot. `now` is Unix time. */
export function overdueWarning(
  { overdueSince, snapshot, phase }: RunStatus,
  now: number,
): string | undefined {
  if (overdueSince === undefined || phase !== "running") return undefined;
  const remedy =
    snapshot?.kind === "commit"
      ? "The script has written files since its last commit, and only the next `dekuper-commit` saves them."
      : "Look for a cause in the log, or have the script call `dekuper-commit` after each save.";
  return `A snapshot is overdue: a restart would lose the last ${formatSeconds(now - overdueSince)}. ${remedy}`;
}
