/**
 * The status that a node reports for a run, and the small schemas that several channels share. A later release may add
 * phases and states, which decode to `unknown`.
 */

import { z } from "zod";
import { address, count, hex32, hexBytes, openEnum, printable, unixSeconds } from "../base/codecs.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { MAX_LEASES } from "../chain/order.ts";
import { MAX_JOBS, resultStatementSchema } from "../chain/result.ts";
import { MAX_PER_GPU } from "../task/shared-gpu.ts";
import { alertSchema, MAX_ALERTS } from "./alerts.ts";
import { gpuThrottlingSchema, MAX_THROTTLING_REPORTS } from "./gpu-throttling.ts";
import { siteLinkSchema } from "./sites.ts";

export const nonNegativeIntSchema = count(2 ** 53 - 1);
export const leaseRefSchema = z.object({
  taskId: hex32,
  /** The index of the lease among the task's leases. */
  index: count(MAX_LEASES - 1),
});
export type LeaseRef = z.output<typeof leaseRefSchema>;

/** Identifies one of the jobs that a lease runs in turn. The first, which the order names, has no number. */
export const jobRefSchema = leaseRefSchema.extend({ job: count(MAX_JOBS).min(1).optional() });
export type JobRef = z.output<typeof jobRefSchema>;

/** Returns only the fields that name a job to its node. */
export const jobRefOf = ({ taskId, index, job }: JobRef): JobRef => ({ taskId, index, ...(job && { job }) });

/** The rank of the only worker in a lease that needs a chunk before starting. If unset, all workers need it. */
export const targetRankSchema = count(MAX_WORKERS - 1).optional();

/** Why a node refuses an order: a reason code, with the required and the actual value. `refusalWords` turns it into a message. */
export const refusalSchema = z.object({
  reason: z.string().regex(/^[a-z][a-z0-9-]{0,63}$/),
  needs: printable(128).optional(),
  has: printable(128).optional(),
  /** With `busy`: the Unix time by which enough running leases reach their limits. Unset if their end would not be enough. */
  freeAt: unixSeconds.optional(),
  /** With `busy`: true if the node takes `wait` requests. */
  hasQueue: z.boolean().optional(),
});
export type Refusal = z.output<typeof refusalSchema>;

/**
 * Why a run ended, in more detail than its outcome, such as `idle` or `task-disk-full`. `by` says who ended it, such as
 * `command` or `app`. Clients display unknown values as plain text.
 */
export const endReasonSchema = z.object({ reason: refusalSchema.shape.reason, by: printable(64).optional() });
export type EndReason = z.output<typeof endReasonSchema>;

/** A bundle stored on the node: its digest, its total encrypted size in bytes, and when it was created. */
export const bundleInfoSchema = z.object({ digest: hex32, size: nonNegativeIntSchema, takenAt: unixSeconds });
export type BundleInfo = z.output<typeof bundleInfoSchema>;

/** The states of a worker. `lost` means that its pod is gone and a new one is being created. */
export const workerStates = ["pending", "waiting", "running", "ended", "failed", "lost"] as const;
/** A worker's state. `unknown` stands for any state that a newer Dekuper version has added. */
export type WorkerState = (typeof workerStates)[number] | "unknown";

/** Tells whether a worker is unable to run a command because its pod is pending or lost. */
export const isAbsent = ({ state }: { readonly state: WorkerState }): boolean =>
  state === "pending" || state === "lost";

/**
 * The phases of a run at its node.
 * - `waiting`: the node has not yet seen the order on the chain, or lacks the task's key
 * - `starting`: the inputs are being loaded into the pod
 * - `running`: the command is running
 * - `ending`: the command has ended, and its result is being encrypted
 * - `over`: the result can be fetched, or the node aborted the lease without one
 */
export const runPhases = ["waiting", "starting", "running", "ending", "over"] as const;
/** A run's phase. `unknown` stands for any phase that a newer Dekuper version has added, and means that the run is not over. */
export type RunPhase = (typeof runPhases)[number] | "unknown";

export const MAX_WITNESSES = 3;
export const MAX_ATTEMPT_TIMES = 24;
/** An attempt counts as starting from scratch if its first step is within this fraction of the steps already reached. */
export const FROM_SCRATCH_FRACTION = 1 / 10;

/**
 * The first and last training step in an attempt's log, with their Unix times. `stalled` counts the seconds between them
 * without progress.
 */
const attemptStepsSchema = z.object({
  first: nonNegativeIntSchema,
  firstAt: unixSeconds,
  last: nonNegativeIntSchema,
  lastAt: unixSeconds,
  stalled: unixSeconds,
});
export type AttemptSteps = z.output<typeof attemptStepsSchema>;

/** The position and current speed of the main loop in an attempt's log. It is a guess, which decides nothing by itself. */
const attemptPaceSchema = z.object({
  step: nonNegativeIntSchema,
  /** When `step` was logged. */
  at: unixSeconds,
  total: nonNegativeIntSchema.optional(),
  secondsPerStep: z
    .number()
    .positive()
    .max(2 ** 32),
  /** The longest recent wait for a step to be logged, in seconds. */
  longestGap: unixSeconds,
  /** True if `step` and `total` may cover only the current epoch. */
  isPerEpoch: z.boolean().optional(),
  /** True if the "steps" are whole epochs. */
  countsEpochs: z.boolean().optional(),
});

/** Tells whether a step is overdue, which it is after twice the longest recent wait for one and another minute. */
export const isStepOverdue = (
  { longestGap }: { readonly longestGap: number },
  silentSeconds: number,
): boolean => silentSeconds > 2 * longestGap + 60;

/**
 * When an attempt's commands ran. `to` is unset while they are running. `steps` is unset if the first worker logs no
 * increasing step numbers.
 */
const attemptTimeSchema = z.object({
  attempt: count(2 ** 32),
  from: unixSeconds,
  to: unixSeconds.optional(),
  steps: attemptStepsSchema.optional(),
  pace: attemptPaceSchema.optional(),
  /** Why the node restarted the commands after this attempt. Only `failed` has an exit code. */
  restart: z
    .object({
      cause: openEnum(["failed", "stuck", "worker-lost", "worker-back"]),
      exitCode: count(255).optional(),
    })
    .optional(),
});
export type AttemptTime = z.output<typeof attemptTimeSchema>;

/** A run's progress when it saved its files: the last training step in its log, of how many, and how many seconds it had run. */
export const savedProgressSchema = z.object({
  step: nonNegativeIntSchema.optional(),
  total: nonNegativeIntSchema.optional(),
  seconds: unixSeconds,
});
export type Reached = z.output<typeof savedProgressSchema>;

/**
 * What triggered a snapshot. Restarts never use `cut`, `unsaved`, `skipped` or `diverged` snapshots.
 * - `start`: the lease was started from this snapshot
 * - `commit`: the script requested it
 * - `end`: the commands succeeded, or saved on SIGTERM
 * - `preferred`: it was taken while the script did not appear to be saving
 * - `forced`: it was taken regardless, and may contain half-written files
 * - `cut`: the commands ended while they were saving
 * - `unsaved`: the commands ended during setup, with a worker missing, or some time after their last commit
 * - `skipped`: the commands succeeded, and the task asked not to copy their last checkpoint, so it has only the output
 * - `diverged`: the training loss had turned NaN or infinite
 */
const snapshotKinds = [
  "start",
  "commit",
  "end",
  "preferred",
  "forced",
  "cut",
  "unsaved",
  "skipped",
  "diverged",
] as const;
export type SnapshotKind = (typeof snapshotKinds)[number];

/**
 * Why and when a snapshot was taken. `step` is the last training step that had been logged by then, and `savedStep` the one
 * at which the script wrote the newest save in it.
 */
const snapshotMetadataSchema = z.object({
  kind: openEnum(snapshotKinds),
  takenAt: unixSeconds,
  step: nonNegativeIntSchema.optional(),
  savedStep: nonNegativeIntSchema.optional(),
});
export const snapshotInfoSchema = snapshotMetadataSchema.extend({
  checkpoint: bundleInfoSchema.optional(),
  output: bundleInfoSchema.optional(),
});
export type SnapshotInfo = z.output<typeof snapshotInfoSchema>;

export const runStatusSchema = z.object({
  phase: openEnum(runPhases),
  /** When the command began, Unix time. */
  startedAt: unixSeconds.optional(),
  /** Number of times that the command was started. */
  attempt: count(2 ** 32),
  /** The state of each worker, indexed by rank. */
  workers: z.array(openEnum(workerStates)).max(MAX_WORKERS),
  /** When a worker last wrote to its log, Unix time. */
  lastLogAt: unixSeconds.optional(),
  /** Unix time up to which the node is paid in advance. */
  fundedUntil: unixSeconds.optional(),
  /** How many seconds have been added to the command's time limit. Unset if the run has not been extended. */
  extendedSeconds: unixSeconds.optional(),
  /** Unix time at which the provider will end the commands, because it drains its machines. */
  drainAt: unixSeconds.optional(),
  /** The snapshot that a restart would restore, consisting of `checkpoint` and `output`. */
  snapshot: snapshotMetadataSchema.optional(),
  /** The last consistent snapshot, kept as a fallback when the latest one was forced and may contain half-written files. */
  fallback: snapshotInfoSchema.optional(),
  /** The last snapshot from before the script's newest save. */
  previous: snapshotInfoSchema.optional(),
  /** Set once a snapshot's copy has taken longer than an eviction would allow: the provider's notice, or else the grace period. */
  slowCopy: z.object({ seconds: unixSeconds, limitSeconds: unixSeconds, isNotice: z.boolean() }).optional(),
  /**
   * A newer snapshot that restarts do not use. `isAtEnd` means that the latest attempt ended with these files, so the
   * result contains their output.
   */
  newer: snapshotInfoSchema.extend({ isAtEnd: z.boolean() }).optional(),
  /** The Unix time since which the workers' files have been waiting for a snapshot. Set only when the snapshot is overdue. */
  overdueSince: unixSeconds.optional(),
  /** The newest checkpoint that the node has taken. */
  checkpoint: bundleInfoSchema.optional(),
  /** The checkpoint before `checkpoint`. */
  previousCheckpoint: bundleInfoSchema.optional(),
  /**
   * The files that an earlier attempt saved before a restart, and the last step in its log. The node retains them until a
   * later attempt gets further, because a script may start from scratch and overwrite its files. `attempt` is 0 for the
   * files that the lease started from, and the first bundle's size then covers both bundles.
   */
  earlier: z
    .object({
      attempt: count(2 ** 32),
      checkpoint: bundleInfoSchema.optional(),
      output: bundleInfoSchema.optional(),
      step: nonNegativeIntSchema.optional(),
    })
    .optional(),
  /** The encrypted bytes copied from the pods since the daemon started. A growing value shows that a copy is making progress. */
  copiedBytes: nonNegativeIntSchema.optional(),
  /** True while the node's disk is too full to copy files from the pods. The files remain in the pods. */
  isDiskFull: z.boolean().optional(),
  /** True while a worker runs the task's `setup`. */
  isInSetup: z.boolean().optional(),
  /** True if this attempt's steps advance although the first worker has not used its GPUs. Unset if that is unknown. */
  isGpuUnused: z.boolean().optional(),
  /** What is wrong with the training, as far as this node can observe it. */
  alerts: z.array(alertSchema).max(MAX_ALERTS).optional(),
  /** The first few running workers whose GPUs have a lowered power limit or are too hot, by their rank in the lease. */
  throttledGpus: z
    .array(gpuThrottlingSchema.extend({ rank: count(MAX_WORKERS - 1) }))
    .max(MAX_THROTTLING_REPORTS)
    .optional(),
  /** Bytes exchanged with the Internet. Missing if the task has no `network`. */
  traffic: z.object({ sent: nonNegativeIntSchema, received: nonNegativeIntSchema }).optional(),
  /** The state of the connections to the run's other providers, if it has any. */
  links: z
    .array(siteLinkSchema)
    .max(MAX_LEASES - 1)
    .optional(),
  /** The latest copy of /output. */
  output: bundleInfoSchema.optional(),
  result: z
    .object({
      statement: resultStatementSchema,
      signature: hexBytes(65),
      deliveryBytes: nonNegativeIntSchema,
    })
    .optional(),
  /** Unix time from which the node may delete the result and the saved files. Set once the run is over. */
  deletesAt: unixSeconds.optional(),
  /** Why the node aborted the lease without a result. */
  left: refusalSchema.optional(),
  /** Why the run ended: either the reason in the consumer's `stop` request, or the node's own. */
  ended: endReasonSchema.optional(),
  /** This run's number among the runs that have reused the same warm pods (see the `rerun` channel). Unset for the first run. */
  round: count(2 ** 32)
    .min(2)
    .optional(),
  /** The job's number, if the lease has had several. */
  job: jobRefSchema.shape.job,
  /** The Unix time until which the node keeps the pods warm after the result, and bills for them. See the spec's `keep`. */
  keepsUntil: unixSeconds.optional(),
  /**
   * Set if the node has held the machine for another job when this one ended, and has not released it since. `at` is the time
   * from which that job pays, and `endsAt` the lease's end, both by the chain's clock.
   */
  handOver: z.object({ at: unixSeconds, endsAt: unixSeconds, isTaken: z.boolean() }).optional(),
  /** The other leases on this one's GPU, for which it goes on paying after its own job. See the spec's `perGpu`. */
  guests: z.array(leaseRefSchema).max(MAX_PER_GPU).optional(),
  /**
   * The state of a requested pause. `isSaved` means that `checkpoint` and `output` hold the commands' final files.
   * `wasKilled` means that the commands outlasted their grace period.
   */
  pause: z.object({ isSaved: z.boolean(), wasKilled: z.boolean().optional() }).optional(),
  /**
   * The state of checkpoint uploads, if they go to the consumer's bucket: when the node received its presigned URLs (0
   * once it needs no more), the latest uploaded checkpoint, and what is blocking a newer one.
   */
  bucket: z
    .object({
      grantedAt: unixSeconds,
      checkpoint: bundleInfoSchema.optional(),
      problem: printable(200).optional(),
    })
    .optional(),
  /** True once a client has acknowledged the download of the result. */
  isFetched: z.boolean().optional(),
  /** Peers of this node, which a client can ask whether the node is gone. See the `probe` channel. */
  witnesses: z.array(address).max(MAX_WITNESSES).optional(),
  /** How much time extensions can still add, if the node limits the length of runs. */
  extendableSeconds: unixSeconds.optional(),
  /** The timing of the most recent attempts, in chronological order. */
  attempts: z.array(attemptTimeSchema).max(MAX_ATTEMPT_TIMES).optional(),
});
export type RunStatus = z.output<typeof runStatusSchema>;
