import type {
  AttemptTime,
  Digest,
  EndReason,
  Envelope,
  Member,
  Order,
  Reached,
  Refusal,
  ResultStatement,
  VolumeKey,
  WorkerState,
} from "@dekuper/protocol";
import type { SnapshotKind, Usage } from "@dekuper/protocol/internal";
import type { Address, Hex } from "viem";

/**
 * The steps of a lease, in the usual order.
 * - `hired`: the chain showed the hire
 * - `started`: the newest attempt has begun
 * - `stop_asked`: the command was told to end, and is never started again
 * - `completed`: the node has sent its last claim
 * - `torn_down`: all objects of the lease are deleted from the cluster
 */
export type Step = "hired" | "started" | "stop_asked" | "completed" | "torn_down";

/** Terms of a quote that this node has signed. */
export interface SignedTerms {
  /** Token base units per hour. */
  readonly ratePerHour: bigint;
  /** Unix time until which the quote is good. */
  readonly expiry: number;
  readonly nonce: bigint;
}

/** The data that the consumer hands over with `start`. */
export interface LeaseSecrets {
  /** The task key's seed, 32 secret bytes. */
  readonly seed: Hex;
  /** The spec's salt. */
  readonly salt: Hex;
  /** Name of the sealed spec. */
  readonly spec: Digest;
  /** Root of the inputs' tree. */
  readonly inputs?: Digest | undefined;
  /** Name of the checkpoint bundle from which the commands continue. */
  readonly checkpoint?: Digest | undefined;
  /** Name of the output bundle whose files return to their places. */
  readonly output?: Digest | undefined;
  /** How far the run had come with these two. */
  readonly reached?: Reached | undefined;
  /** What to take instead if the commands fail with these two. */
  readonly fallback?: Pick<LeaseSecrets, "checkpoint" | "output"> | undefined;
  /** Names of the variables whose values are masked in the log. */
  readonly masked?: readonly string[] | undefined;
  readonly volumes?: readonly VolumeKey[] | undefined;
}

/** A later run in the pods of a lease. It has taken the place of the one before. */
export interface Round {
  /** From 2. */
  readonly number: number;
  readonly specDigest: Digest;
  readonly firstAttempt: number;
  /** The round whose setup holds. */
  readonly setup: number;
  /** What extensions had added to the lease when it began, in seconds. */
  readonly extendedBefore: number;
}

/** A worker's folder in a bundle. */
export interface StoredTree {
  readonly root: Digest;
  /** Sealed bytes of all its parts. */
  readonly size: number;
}

/** Folders of all workers, as sealed parts on the node's disk. */
export interface StoredBundle {
  /** Its name. */
  readonly digest: Digest;
  /** Sealed bytes of everything in it. */
  readonly size: number;
  /** Unix time. */
  readonly takenAt: number;
  /** Trees by rank. Null: this worker has written nothing. */
  readonly trees: readonly (StoredTree | null)[];
}

export type { SnapshotKind };

/** All workers' files at one instant. */
export interface StoredSnapshot {
  readonly kind: SnapshotKind;
  /** True if it stands for `LeaseSecrets.fallback`, and so names no bundles. */
  readonly isGiven?: boolean;
  /** Unix time. */
  readonly takenAt: number;
  /** The last step in the log by then. */
  readonly step?: number | undefined;
  readonly checkpoint?: StoredBundle | undefined;
  readonly output?: StoredBundle | undefined;
}

/** The last copies of an attempt. Attempt 0 is what the lease was started from: its bundles name no trees, and their pins have all parts. */
export interface EarlierSave {
  readonly attempt: number;
  readonly checkpoint?: StoredBundle | undefined;
  readonly output?: StoredBundle | undefined;
  /** The last step that its log names. */
  readonly step?: number | undefined;
  /** How long it ran. */
  readonly seconds: number;
}

/** How the commands ended. Kept here, because the pods may disappear. Times in Unix seconds. */
export interface EndedRun {
  /** Exit code of the first command that failed; 0 if none did. */
  readonly exitCode: number;
  readonly outOfMemory: boolean;
  /** See `LeaseEnd`. */
  readonly noGpu?: string;
  readonly timeLimit: boolean;
  readonly imageDigest: Digest;
  readonly startedAt: number;
  readonly endedAt: number;
  /** By rank. */
  readonly workers: readonly WorkerState[];
  /** Bytes between the workers and the Internet. */
  readonly traffic?: { readonly sent: number; readonly received: number };
}

/** A result that can be fetched. */
export interface SignedResult {
  readonly statement: ResultStatement;
  /** The operator's signature of the statement, 65 bytes. */
  readonly signature: Hex;
  /** Sealed bytes of everything in the delivery. */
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
  | "moved"
  | "idle";

/** See the channel `pause`. Times in Unix seconds of the chain's time. */
export interface Pause {
  readonly until: number;
  readonly isFinal?: boolean;
  /** When the commands were last told to end. */
  readonly sentAt?: number;
}

/** The journal's record of a prepared or hired lease. */
export interface LeaseRecord {
  readonly taskId: Hex;
  /** The lease's position in the task. */
  readonly index: number;
  readonly consumer: Address;
  readonly order: Order;
  readonly envelope: Envelope;
  /** The pools of machines that its price covers. Missing in leases of release 0.1.0, which may use all. */
  readonly pools?: readonly string[] | undefined;
  /** When it was first prepared, Unix milliseconds. */
  readonly createdAt: number;
  /** True if the node has nothing left to do for the lease. */
  readonly isClosed: boolean;
  /** Since when, Unix milliseconds. */
  readonly closedAt?: number | undefined;
  /** The newest quote, but with the lowest rate ever signed for this lease. */
  readonly quote?: SignedTerms;
  /** The task's key; gone once the pods are gone. */
  readonly key?: LeaseSecrets;
  readonly steps: ReadonlySet<Step>;
  /** The lease's site in a run with several providers, and the newest other members. */
  readonly site?: number;
  readonly members?: readonly Member[];
  /** Roots of the trees of its inputs from the Internet, in the envelope's order. */
  readonly fetched?: readonly Digest[];
  /** Chain time of the order's block, Unix seconds. */
  readonly hiredAt?: number;
  /** When a command began for the first time, Unix seconds. */
  readonly startedAt?: number;
  /** Number of the attempt that runs or starts next, from 1. */
  readonly attempt: number;
  /** When this attempt began, Unix seconds of the chain's time. */
  readonly attemptAt?: number;
  /** Time at which the node decided on this attempt, in Unix seconds of the chain's time. Undefined for the first one. */
  readonly restartedAt?: number;
  /** Number of consecutive attempts that ended within a minute or without saving anything new. */
  readonly strikes: number;
  /** The checkpoint from which this attempt continues. Undefined: the one from the consumer, if any. */
  readonly resume?: Digest;
  /** The output with which this attempt began, if an earlier attempt wrote it. */
  readonly resumeOutput?: Digest;
  /** The attempt whose last checkpoint was taken, after it had ended. */
  readonly savedAttempt?: number;
  /** The last attempt whose commands were found in the middle of a save. */
  readonly tornAttempt?: number;
  readonly attempts?: readonly AttemptTime[];
  readonly usage?: Usage;
  /** The consumer's sealed note, in base64. */
  readonly note?: string;
  readonly pause?: Pause | undefined;
  readonly stopCause?: StopCause;
  /** What the consumer gave as the reason for its stop. */
  readonly stopReason?: EndReason;
  /** When the command was last told to end, Unix seconds. */
  readonly stopSentAt?: number;
  readonly run?: EndedRun;
  /** The snapshot that a restart takes, whose bundles are `checkpoint` and `output`. */
  readonly snapshot?: Omit<StoredSnapshot, "checkpoint" | "output">;
  /** The last good snapshot before a forced one. */
  readonly fallback?: StoredSnapshot | undefined;
  /** Files that no restart takes, and the attempt that left them. */
  readonly newer?: (StoredSnapshot & { readonly attempt: number }) | undefined;
  /** The attempt that has yet to show that it can load a forced snapshot, and the last that began with a fallback. */
  readonly trialAttempt?: number | undefined;
  readonly fallbackAttempt?: number | undefined;
  /** All workers' CHECKPOINT_DIR. */
  readonly checkpoint?: StoredBundle | undefined;
  /** The copy before `checkpoint`. */
  readonly previousCheckpoint?: StoredBundle | undefined;
  /** What was saved before a restart. It stays until a later attempt has come further. */
  readonly earlier?: EarlierSave | undefined;
  /** All workers' working folder and /output. */
  readonly output?: StoredBundle | undefined;
  /** The newest checkpoint of which a client has a copy. */
  readonly kept?: Digest;
  /** The root that each volume of the pods had at its last copy, by id. Null: it was empty. */
  readonly volumes?: Readonly<Record<Hex, Digest | null>>;
  readonly round?: Round;
  readonly result?: SignedResult;
  /** Chain time until which the pods stay after the result, Unix seconds. Missing once they are released. */
  readonly keepsUntil?: number | undefined;
  /** When the consumer confirmed that it has saved the whole result, Unix seconds. */
  readonly fetchedAt?: number;
  /** Why the node ends the lease without a result. */
  readonly left?: Refusal;
}

/** What the journal stores about a lease besides its terms. */
export type Facts = Omit<
  LeaseRecord,
  | "taskId"
  | "index"
  | "consumer"
  | "order"
  | "envelope"
  | "createdAt"
  | "isClosed"
  | "closedAt"
  | "key"
  | "steps"
> & { readonly steps: readonly Step[] };
