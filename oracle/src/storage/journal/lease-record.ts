/**
 * The data that the daemon stores about each lease in its journal (its state database). The record holds what the chain
 * and the cluster cannot tell a restarted daemon: the signed quote, the task's key, the attempts, the snapshots and the
 * result. Fields are stored as JSON, so their names are part of the on-disk format.
 */

import type {
  Alert,
  AttemptTime,
  Digest,
  EndReason,
  Envelope,
  Member,
  Order,
  Reached,
  Refusal,
  ResultStatement,
  RunStatus,
  SnapshotKind,
  Usage,
  VolumeKey,
  WorkerState,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { SharedGpu } from "../../cluster/shared-gpu.ts";

/**
 * The milestones of a lease, in their usual order.
 * - `hired`: the order has appeared on the chain
 * - `started`: the newest attempt has begun
 * - `stop_asked`: the command was told to stop, and is never restarted
 * - `completed`: the node has sent its final claim
 * - `torn_down`: all of the lease's objects have been deleted from the cluster
 */
export type LeaseMilestone = "hired" | "started" | "stop_asked" | "completed" | "torn_down";

/** Terms of a quote that this node has signed. */
export interface SignedQuoteTerms {
  /** Token base units per hour. */
  readonly ratePerHour: bigint;
  /** When the quote expires, in Unix seconds. */
  readonly expiry: number;
  readonly nonce: bigint;
}

/** The task's key and the digests of its data, which the consumer sends in the `start` request. */
export interface LeaseSecrets {
  /** The task key's seed, 32 secret bytes. */
  readonly seed: Hex;
  /** The salt from the task spec, which forms the task's key together with `seed`. */
  readonly salt: Hex;
  /** The digest of the encrypted task spec. */
  readonly spec: Digest;
  /** The Merkle root of the input files. */
  readonly inputs?: Digest | undefined;
  /** The digest of the checkpoint bundle that the run resumes from. */
  readonly checkpoint?: Digest | undefined;
  /** The digest of the output bundle whose files are restored into the workers. */
  readonly output?: Digest | undefined;
  /** How far the run had progressed when `checkpoint` and `output` were saved. */
  readonly reached?: Reached | undefined;
  /** An older snapshot to resume from if the commands fail with `checkpoint` and `output`. */
  readonly fallback?: Pick<LeaseSecrets, "checkpoint" | "output"> | undefined;
  /** Names of the variables whose values are masked in the log. */
  readonly masked?: readonly string[] | undefined;
  readonly volumes?: readonly VolumeKey[] | undefined;
}

/** A follow-up run that reuses a lease's warm pods, replacing the previous run. */
export interface FollowUpRun {
  /** The run's position in the lease. The first follow-up run is number 2. */
  readonly number: number;
  readonly specDigest: Digest;
  readonly firstAttempt: number;
  /** The number of the run whose setup command is still in effect in the pods. */
  readonly setup: number;
  /** Seconds by which the lease had already been extended when this run began. */
  readonly extendedBefore: number;
  /** True if none of those seconds were added since the previous run began. */
  readonly hasSameEnd?: boolean | undefined;
}

/** The Merkle tree of one worker's folder in a bundle. */
export interface StoredTree {
  readonly root: Digest;
  /** The total size of the tree's encrypted chunks, in bytes. */
  readonly size: number;
}

/** A copy of one folder from every worker, stored as encrypted chunks on the node's disk. */
export interface StoredBundle {
  /** The content hash that identifies the bundle. */
  readonly digest: Digest;
  /** The total encrypted size of the bundle and its files, in bytes. */
  readonly size: number;
  /** When the copy was made, in Unix seconds. */
  readonly takenAt: number;
  /** Each worker's file tree, by rank. Null if that worker has written nothing. */
  readonly trees: readonly (StoredTree | null)[];
}

export type { SnapshotKind };

/** All workers' files at one instant. */
export interface StoredSnapshot {
  readonly kind: SnapshotKind;
  /** True for a placeholder that refers to the consumer's `LeaseSecrets.fallback` and has no bundles of its own. */
  readonly isGiven?: boolean;
  /** When the script wrote its newest save, if that is known. Snapshots that agree on it differ only in files such as logs. */
  readonly savedAtMs?: number | undefined;
  /** The training step that had been logged at `savedAtMs`. */
  readonly savedStep?: number | undefined;
  /** The agents' name for the frozen files, which all passes of one copy share. */
  readonly hold?: string | undefined;
  /** When the snapshot was taken, in Unix seconds. */
  readonly takenAt: number;
  /** The last training step that had been logged when the snapshot was taken. */
  readonly step?: number | undefined;
  readonly checkpoint?: StoredBundle | undefined;
  readonly output?: StoredBundle | undefined;
}

/**
 * The last checkpoint and output of an earlier attempt. Attempt 0 stands for the snapshot that the lease started from: its
 * bundles list no trees, and all of their chunks are pinned under the bundles themselves.
 */
export interface EarlierAttemptSave {
  readonly attempt: number;
  readonly checkpoint?: StoredBundle | undefined;
  readonly output?: StoredBundle | undefined;
  /** The last training step in the attempt's log. */
  readonly step?: number | undefined;
  /** How long the attempt ran. */
  readonly seconds: number;
}

/** A training loss that has been NaN or infinite since a Unix time, for at least `steps` steps. */
export interface Divergence {
  readonly since: number;
  readonly steps: number;
  /** Files written until this time, in Unix milliseconds, are from before. Undefined if the loss was never finite. */
  readonly soundUntilMs?: number | undefined;
}

/** How a run's commands ended, stored in the journal because the pods may disappear. Times are in Unix seconds. */
export interface EndedRun {
  /** Exit code of the first command that failed; 0 if none did. */
  readonly exitCode: number;
  readonly outOfMemory: boolean;
  /** The reason to show the consumer if the command was stopped because PyTorch saw no GPU. See `LeaseEnd`. */
  readonly noGpu?: string;
  readonly timeLimit: boolean;
  /** True if the log ends with a loss that is NaN or infinite. That is decided when the result is signed, and not stored. */
  readonly hasDiverged?: boolean;
  readonly imageDigest: Digest;
  readonly startedAt: number;
  readonly endedAt: number;
  /** Each worker's final state, by rank. */
  readonly workers: readonly WorkerState[];
  /** Bytes that the workers sent to and received from the Internet. */
  readonly traffic?: { readonly sent: number; readonly received: number };
}

/** A run's result, signed by the node and ready for download. */
export interface SignedResult {
  readonly statement: ResultStatement;
  /** The operator's signature of the statement, 65 bytes. */
  readonly signature: Hex;
  /** The total encrypted size of the result's outputs and logs, in bytes. */
  readonly deliveryBytes: number;
}

/** Why the node stopped a running command. */
export type StopCause =
  | "consumer"
  | "money"
  | "time"
  | "cut-off"
  | "disk-full"
  | "drained"
  | "preempted"
  | "displaced"
  | "crowded"
  | "moved"
  | "idle"
  | "waste"
  | LeadStopCause;

/** Why a replica stops together with its group's lead. */
export type LeadStopCause = "lead-ended" | "lead-lost";

/** A pause that a consumer requests to move the run, or that the node makes for a reboot. Times are chain time, in Unix seconds. */
export interface Pause {
  readonly until: number;
  readonly isFinal?: boolean;
  /** True if the node has paused the run itself, until its next start. */
  readonly isForReboot?: boolean;
  /** When the commands were last told to stop for this pause. */
  readonly sentAt?: number;
}

/** The journal's record of a lease that a consumer has ordered, or has asked the node to prepare. */
export interface LeaseRecord {
  readonly taskId: Hex;
  /** The lease's position in the task. */
  readonly index: number;
  /**
   * The number of the job that the record describes, once the lease has had more than one. A job starts in clean pods, and
   * has its own log and saved files. The runs of a kept machine have no such number.
   */
  readonly job?: number | undefined;
  readonly consumer: Address;
  readonly order: Order;
  readonly envelope: Envelope;
  /** The protocol number of the lease's agents and client. Releases before protocol 3 stored none. */
  readonly protocol?: number | undefined;
  /** The machine pools (instance types) that the price covers. Leases from Dekuper 0.1.0 have none and may use any pool. */
  readonly pools?: readonly string[] | undefined;
  /** True if the consumer has accepted that the owner's pods may preempt this lease. */
  readonly isInterruptible?: boolean | undefined;
  /** Set for a guest on another lease's GPU. Its `envelope` then requests none. */
  readonly sharedGpu?: SharedGpu | undefined;
  /** True if the consumer has stopped a host, so that its guests must end too. */
  readonly dismissesGuests?: boolean | undefined;
  /** When the lease was first prepared, in Unix milliseconds. */
  readonly createdAt: number;
  /** True if the node has nothing left to do for the lease. */
  readonly isClosed: boolean;
  /** When the lease was closed, in Unix milliseconds. */
  readonly closedAt?: number | undefined;
  /** The newest quote, but with the lowest rate ever signed for this lease. */
  readonly quote?: SignedQuoteTerms;
  /** The task's key. It is deleted once the pods are gone. */
  readonly key?: LeaseSecrets;
  readonly steps: ReadonlySet<LeaseMilestone>;
  /** This provider's index in a run with several providers. */
  readonly site?: number;
  /** The latest list of the run's other providers, or of the other seats of its group. */
  readonly members?: readonly Member[];
  /** Since when a replica has been without its group's lead, in chain time (Unix seconds). */
  readonly leadMissingSince?: number | undefined;
  /** The Merkle roots of the inputs downloaded from the Internet, in the order of `envelope.remoteInputs`. */
  readonly fetched?: readonly Digest[];
  /** The timestamp of the block that contains the order, in Unix seconds. */
  readonly hiredAt?: number;
  /** When the first attempt started, in Unix seconds. */
  readonly startedAt?: number;
  /** The number of the attempt that is running or about to start, counting from 1. */
  readonly attempt: number;
  /** When the current attempt began, in chain time (Unix seconds). */
  readonly attemptAt?: number;
  /** When the node last decided to restart the commands, in chain time (Unix seconds). Undefined during the first attempt. */
  readonly restartedAt?: number;
  /** Number of consecutive attempts that ended within a minute or without saving anything new. */
  readonly strikes: number;
  /** The task's `retries`, how many of them are used, and the attempt that the latest one started. */
  readonly retries?: { readonly limit: number; readonly used: number; readonly attempt?: number } | undefined;
  /** Set while the training loss stays NaN or infinite. */
  readonly divergence?: Divergence | undefined;
  /** The latest hang that has ended an attempt, the last step of that attempt, and how many hangs the run has had. */
  readonly hang?: {
    readonly alert: Alert;
    readonly attempt: number;
    readonly step?: number | undefined;
    readonly count: number;
  };
  /** The checkpoint that the current attempt resumes from. If undefined, it uses the one that the consumer sent, if any. */
  readonly resume?: Digest;
  /** The output bundle of an earlier attempt that was restored for the current attempt. */
  readonly resumeOutput?: Digest;
  /** The number of the latest attempt whose final snapshot has been taken. */
  readonly savedAttempt?: number;
  /** The number of the latest attempt whose commands ended while they were writing a checkpoint. */
  readonly tornAttempt?: number;
  readonly attempts?: readonly AttemptTime[];
  readonly usage?: Usage;
  /** An encrypted note that the consumer stores with the run, in base64. */
  readonly note?: string | undefined;
  readonly pause?: Pause | undefined;
  readonly stopCause?: StopCause;
  /** The reason that the consumer gave for stopping the run. */
  readonly stopReason?: EndReason;
  /** When the command was last told to stop, in Unix seconds. */
  readonly stopSentAt?: number;
  readonly run?: EndedRun;
  /** The snapshot that a restart would resume from. Its bundles are in the fields `checkpoint` and `output`. */
  readonly snapshot?: Omit<StoredSnapshot, "checkpoint" | "output">;
  /** The last good snapshot, retained while the current one is forced and so may contain a half-written checkpoint. */
  readonly fallback?: StoredSnapshot | undefined;
  /** The last snapshot from before the script's newest save, in case that save does not load. */
  readonly previous?: StoredSnapshot | undefined;
  /** The newest snapshot that is known to be from before any NaN loss. */
  readonly sound?: StoredSnapshot | undefined;
  /** The first copy that took longer than an eviction would allow. */
  readonly slowCopy?: RunStatus["slowCopy"];
  /** A newer snapshot that can be downloaded but is not safe to resume from, and the attempt that produced it. */
  readonly newer?: (StoredSnapshot & { readonly attempt: number }) | undefined;
  /**
   * The attempt that has yet to prove that it can load a forced (possibly half-written) snapshot. `fallbackAttempt` is the
   * latest attempt that started from `fallback` instead.
   */
  readonly trialAttempt?: number | undefined;
  readonly fallbackAttempt?: number | undefined;
  /** The current snapshot's copy of every worker's CHECKPOINT_DIR. */
  readonly checkpoint?: StoredBundle | undefined;
  /** The checkpoint bundle that `checkpoint` replaced. */
  readonly previousCheckpoint?: StoredBundle | undefined;
  /** Files saved before a restart, retained until a later attempt has progressed further. */
  readonly earlier?: EarlierAttemptSave | undefined;
  /** The current snapshot's copy of every worker's working folder and /output. */
  readonly output?: StoredBundle | undefined;
  /** The newest checkpoint that a client has confirmed having a copy of. */
  readonly kept?: Digest;
  /** The Merkle root of each mounted volume when it was last copied, by volume id. Null if the volume was empty. */
  readonly volumes?: Readonly<Record<Hex, Digest | null>>;
  readonly round?: FollowUpRun;
  readonly result?: SignedResult;
  /** The chain time (Unix seconds) until which the pods stay warm for another run. Cleared when they are released. */
  readonly keepsUntil?: number | undefined;
  /** Set if the pods were held for the next job, and not released: the chain time at which this job's billing ended. */
  readonly heldAt?: number | undefined;
  /** True if another run has followed this one on its lease, so that the record is only history. */
  readonly isFollowed?: boolean | undefined;
  /** When the consumer confirmed that it has saved the whole result, Unix seconds. */
  readonly fetchedAt?: number;
  /** The pin under which the run's inputs are cached for the project's next run. */
  readonly inputsPin?: string | undefined;
  /** The digest of a followed run's encrypted spec. That of the newest run is in `key`. */
  readonly sealedSpec?: Digest | undefined;
  /** `requested` once the consumer has asked to delete the run, and `done` when the record is all that is left of it. */
  readonly deletion?: "requested" | "done" | undefined;
  /** Why the node aborted the lease without a result. */
  readonly left?: Refusal;
}

/** The changing state of a lease, stored as JSON in the journal's `facts` column. */
export type StoredLeaseState = Omit<
  LeaseRecord,
  | "taskId"
  | "index"
  | "consumer"
  | "order"
  | "envelope"
  | "protocol"
  | "createdAt"
  | "isClosed"
  | "closedAt"
  | "key"
  | "steps"
> & { readonly steps: readonly LeaseMilestone[] };
