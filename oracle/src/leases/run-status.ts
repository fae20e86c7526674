/** Describes a run to its consumer. */

import { destinationsOf, type EndReason, endedBecause, type RunStatus } from "@dekuper/protocol";
import type { LeaseObservation } from "../cluster/driver.ts";
import type { EarlierAttemptSave, LeaseRecord } from "../storage/journal/leases.ts";
import { bundleInfoOf, snapshotInfoOf } from "../storage/journal/snapshots.ts";
import { deletionTimeOf } from "./deletion.ts";
import { workerStatesOf } from "./worker-states.ts";

/** Exit code after SIGKILL. */
const SIGKILL_EXIT_CODE = 128 + 9;

/** Returns a run's status. `more` has what its record does not. The pods and the lease's end concern only its newest run. */
export function statusOf(
  record: LeaseRecord,
  more: Partial<RunStatus>,
  {
    seen,
    endsAt = 0,
  }: { readonly seen?: LeaseObservation | undefined; readonly endsAt?: number | undefined } = {},
): RunStatus {
  const { steps, startedAt, attempt, envelope, run, checkpoint, previousCheckpoint, output, result, left } =
    record;
  const { round, job, keepsUntil, heldAt, isFollowed = false } = record;
  const ended = endReasonOf(record);
  const traffic = (run ?? seen)?.traffic;
  const wasKilled = seen?.workers.some(({ exitCode }) => exitCode === SIGKILL_EXIT_CODE);
  const deletesAt = deletionTimeOf(record);
  return {
    phase: phaseOf(record),
    attempt: attempt - (round?.firstAttempt ?? 1) + Number(steps.has("started")),
    ...(job === undefined ? round && { round: round.number } : { job }),
    ...(heldAt === undefined
      ? keepsUntil && { keepsUntil }
      : { handOver: { at: heldAt, endsAt, isTaken: isFollowed } }),
    workers: [...(run?.workers ?? workerStatesOf(seen, envelope.workers, record.isInterruptible))],
    ...(startedAt === undefined ? {} : { startedAt }),
    ...(traffic === undefined || destinationsOf(envelope).length === 0 ? {} : { traffic }),
    ...(checkpoint === undefined ? {} : { checkpoint: bundleInfoOf(checkpoint) }),
    ...(previousCheckpoint === undefined ? {} : { previousCheckpoint: bundleInfoOf(previousCheckpoint) }),
    ...(output === undefined ? {} : { output: bundleInfoOf(output) }),
    ...(record.snapshot && !record.snapshot.isGiven && { snapshot: record.snapshot }),
    ...(record.fallback && !record.fallback.isGiven && { fallback: snapshotInfoOf(record.fallback) }),
    ...(record.previous &&
      (record.previous.checkpoint ?? record.previous.output) && {
        previous: snapshotInfoOf(record.previous),
      }),
    ...(record.slowCopy && { slowCopy: record.slowCopy }),
    ...(record.newer && {
      newer: { ...snapshotInfoOf(record.newer), isAtEnd: record.newer.attempt === attempt },
    }),
    ...(record.earlier && { earlier: earlierAttemptStatus(record, record.earlier) }),
    ...(result === undefined ? {} : { result }),
    ...(deletesAt && { deletesAt: Math.floor(deletesAt) }),
    ...(record.fetchedAt !== undefined && { isFetched: true }),
    ...(left === undefined ? {} : { left }),
    ...(ended === undefined ? {} : { ended }),
    ...(record.pause?.sentAt !== undefined &&
      (result ?? left) === undefined && {
        pause: { isSaved: isPausedAndSaved(record), ...(wasKilled && { wasKilled }) },
      }),
    ...more,
  };
}

/** Returns the run's phase as it is reported to the consumer. */
export function phaseOf({ steps, key, run, result, left }: LeaseRecord): RunStatus["phase"] {
  if (result !== undefined || left !== undefined) return "over";
  if (!steps.has("hired") || key === undefined) return "waiting";
  if (!steps.has("started")) return "starting";
  return run === undefined ? "running" : "ending";
}

export const isPausedAndSaved = ({ pause, attempt, savedAttempt }: LeaseRecord): boolean =>
  pause?.sentAt !== undefined && savedAttempt === attempt;

/** Returns why the commands were stopped, in cases where the result's outcome does not explain it. */
function endReasonOf({ stopCause, stopReason, run }: LeaseRecord): EndReason | undefined {
  if (stopCause === undefined && run?.noGpu !== undefined) return { reason: run.noGpu };
  if (stopCause === "moved") return endedBecause("moved");
  if (stopCause === "idle" || stopCause === "lead-ended" || stopCause === "lead-lost")
    return endedBecause(stopCause, "node");
  return stopCause === "disk-full" ? endedBecause("task-disk-full") : stopReason;
}

function earlierAttemptStatus(
  { round }: LeaseRecord,
  { attempt, checkpoint, output, step }: EarlierAttemptSave,
): RunStatus["earlier"] {
  return {
    attempt: attempt - (round?.firstAttempt ?? 1) + 1,
    ...(checkpoint && { checkpoint: bundleInfoOf(checkpoint) }),
    ...(output && { output: bundleInfoOf(output) }),
    ...(step !== undefined && { step }),
  };
}
