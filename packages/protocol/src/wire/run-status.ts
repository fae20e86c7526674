import { z } from "zod";
import { address, count, hex32, hexOf, openEnum, printable, unixSeconds } from "../base/codecs.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { MAX_LEASES } from "../chain/order.ts";
import { resultStatementSchema } from "../chain/result.ts";
import { siteLinkSchema } from "./sites.ts";

export const bytes = count(2 ** 53 - 1);
export const lease = z.object({
  taskId: hex32,
  /** The lease's position in the task. */
  index: count(MAX_LEASES - 1),
});
export type LeaseRef = z.output<typeof lease>;

/** The only worker of a lease that needs a part before it starts. If missing, all do. */
export const onlyFor = count(MAX_WORKERS - 1).optional();

/** Why a node refuses an order: a reason for `refusalWords`, and the values behind it. */
export const refusal = z.object({
  reason: z.string().regex(/^[a-z][a-z0-9-]{0,63}$/),
  needs: printable(128).optional(),
  has: printable(128).optional(),
});
export type Refusal = z.output<typeof refusal>;

/**
 * Why a run ended, where its outcome does not say it, such as `idle` or `task-disk-full`. `by` names who ended it,
 * such as `command` or `app`. Readers show values that they do not know as text.
 */
export const endReason = z.object({ reason: refusal.shape.reason, by: printable(64).optional() });
export type EndReason = z.output<typeof endReason>;

/** A bundle on the node: its name, its total sealed size in bytes, and when it was created. */
export const bundle = z.object({ digest: hex32, size: bytes, takenAt: unixSeconds });
export type BundleInfo = z.output<typeof bundle>;

/** The state of a worker. `lost`: its pod is gone, and a new one is being created. */
export const workerStates = ["pending", "waiting", "running", "ended", "failed", "lost"] as const;
/** `unknown`: a state of a newer release. */
export type WorkerState = (typeof workerStates)[number] | "unknown";

/** Whether a worker cannot run a command now. */
export const isAbsent = ({ state }: { readonly state: WorkerState }): boolean =>
  state === "pending" || state === "lost";

/** The state of a run at its node.
 * - `waiting`: the node has not seen the hire on chain, or has no key
 * - `starting`: the inputs enter the pod
 * - `running`: the command runs
 * - `ending`: the command has ended, and its result is being sealed
 * - `over`: the result can be fetched, or the node left without one
 */
export const runPhases = ["waiting", "starting", "running", "ending", "over"] as const;
/** `unknown`: a phase of a newer release. The run is not over. */
export type RunPhase = (typeof runPhases)[number] | "unknown";

export const MAX_WITNESSES = 3;
export const MAX_ATTEMPT_TIMES = 24;

/** The first and the last step in an attempt's log, and their Unix times. `stalled`: seconds between them in which no steps came. */
const attemptSteps = z.object({
  first: bytes,
  firstAt: unixSeconds,
  last: bytes,
  lastAt: unixSeconds,
  stalled: unixSeconds,
});
export type AttemptSteps = z.output<typeof attemptSteps>;

/** When an attempt's commands ran. `to` is missing while they do, and `steps` if the first worker's log names no rising ones. */
const attemptTime = z.object({
  attempt: count(2 ** 32),
  from: unixSeconds,
  to: unixSeconds.optional(),
  steps: attemptSteps.optional(),
});
export type AttemptTime = z.output<typeof attemptTime>;

/** How far commands had come when they saved: the last step in their log, and for how many seconds they had run. */
export const reached = z.object({ step: bytes.optional(), seconds: unixSeconds });
export type Reached = z.output<typeof reached>;

/**
 * How the instant of a snapshot was chosen. No restart takes the last two.
 * - `start`: the lease was started from it
 * - `commit`: the script asked for it
 * - `end`: the commands had succeeded, or had saved on SIGTERM
 * - `preferred`: no save seemed to be under way
 * - `forced`: it may hold half of a save
 * - `cut`: the commands ended in the middle of a save
 * - `unsaved`: they ended in the setup, without a worker, or some time after their last commit
 */
const snapshotKinds = ["start", "commit", "end", "preferred", "forced", "cut", "unsaved"] as const;
export type SnapshotKind = (typeof snapshotKinds)[number];

/** `step` is the last one in the log by then. */
const instant = z.object({ kind: openEnum(snapshotKinds), takenAt: unixSeconds, step: bytes.optional() });
export const snapshot = instant.extend({ checkpoint: bundle.optional(), output: bundle.optional() });
export type SnapshotInfo = z.output<typeof snapshot>;

export const runStatus = z.object({
  phase: openEnum(runPhases),
  /** When the command began, Unix time. */
  startedAt: unixSeconds.optional(),
  /** Number of times that the command was started. */
  attempt: count(2 ** 32),
  /** By rank. */
  workers: z.array(openEnum(workerStates)).max(MAX_WORKERS),
  /** When a worker last wrote to its log, Unix time. */
  lastLogAt: unixSeconds.optional(),
  /** Unix time up to which the node is paid in advance. */
  fundedUntil: unixSeconds.optional(),
  /** Time by which the node has moved the command's time limit, in seconds. Missing without an extension. */
  extendedSeconds: unixSeconds.optional(),
  /** Unix time at which the provider will end the commands, because it drains its machines. */
  drainAt: unixSeconds.optional(),
  /** The snapshot that a restart takes. `checkpoint` and `output` are its bundles. A node of release 0.3.0 copies those apart. */
  snapshot: instant.optional(),
  /** The last good snapshot before a forced one. */
  fallback: snapshot.optional(),
  /** Files that no restart takes. `isAtEnd`: the newest attempt has left them, so a result has their output. */
  newer: snapshot.extend({ isAtEnd: z.boolean() }).optional(),
  /** Unix time since which the workers' files have waited for a snapshot, if that is too long. */
  overdueSince: unixSeconds.optional(),
  /** The newest checkpoint that the node has taken. */
  checkpoint: bundle.optional(),
  /** The checkpoint before `checkpoint`. */
  previousCheckpoint: bundle.optional(),
  /**
   * What an attempt had saved before the commands started again, and the last step in its log. The node keeps it until a later attempt has
   * come further, because a script may start from zero and overwrite its files. `attempt` is 0 for what the lease was started from. The
   * size of its first bundle then counts both.
   */
  earlier: z
    .object({
      attempt: count(2 ** 32),
      checkpoint: bundle.optional(),
      output: bundle.optional(),
      step: bytes.optional(),
    })
    .optional(),
  /** Sealed bytes that have come from the pods since the daemon started. It grows while a copy makes progress. */
  copiedBytes: bytes.optional(),
  /** True while the node's disk takes no copy. The pods keep their files. */
  isDiskFull: z.boolean().optional(),
  /** Bytes exchanged with the Internet. Missing if the task has no `network`. */
  traffic: z.object({ sent: bytes, received: bytes }).optional(),
  /** The links to the run's other providers. Missing if there are none. */
  links: z
    .array(siteLinkSchema)
    .max(MAX_LEASES - 1)
    .optional(),
  /** The latest copy of /output. */
  output: bundle.optional(),
  result: z
    .object({ statement: resultStatementSchema, signature: hexOf(65), deliveryBytes: bytes })
    .optional(),
  /** Unix time from which the node may delete the result and the saved files. Set once the run is over. */
  deletesAt: unixSeconds.optional(),
  /** Why the node left without a result. */
  left: refusal.optional(),
  /** What the consumer gave with `stop`, or why the node ended the commands. */
  ended: endReason.optional(),
  /** Number of this run among those of a kept machine: see the channel `rerun`. Missing for the first. */
  round: count(2 ** 32)
    .min(2)
    .optional(),
  /** Unix time until which the node keeps the pods after the result, and is paid: see the spec's `keep`. */
  keepsUntil: unixSeconds.optional(),
  /** Set once the commands were told to pause. `isSaved`: `checkpoint` and `output` are what they left. `wasKilled`: their grace was too short. */
  pause: z.object({ isSaved: z.boolean(), wasKilled: z.boolean().optional() }).optional(),
  /** Set if checkpoints go to the consumer's bucket: when the node got its links (0: it needs none any more), what is there, and why nothing newer is. */
  bucket: z
    .object({ grantedAt: unixSeconds, checkpoint: bundle.optional(), problem: printable(200).optional() })
    .optional(),
  /** Nodes that are connected to this one: see the channel `probe`. */
  witnesses: z.array(address).max(MAX_WITNESSES).optional(),
  /** The newest attempts, the oldest first. */
  attempts: z.array(attemptTime).max(MAX_ATTEMPT_TIMES).optional(),
});
export type RunStatus = z.output<typeof runStatus>;
