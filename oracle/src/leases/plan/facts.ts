import type { ActiveLease, ChainLease } from "../../chain/leases.ts";
import type { LeaseObservation } from "../../cluster/driver.ts";
import type { LeadStopCause, LeaseRecord } from "../../storage/journal/leases.ts";
import type { LogSilence } from "./idle.ts";

/** A time by the chain's clock, in Unix seconds. */
export type ChainTimeSeconds = number;

/** Everything that the planner needs to know to decide a lease's next action. */
export interface LeaseFacts {
  /** The lease's on-chain state, as the RPCs currently report it. */
  readonly chain: ChainLease;
  /** The last terms read from the chain. They stay available while no RPC answers. */
  readonly terms: ActiveLease | undefined;
  readonly record: JournalFacts;
  readonly cluster: ClusterFacts;
  readonly node: NodeFacts;
}

/** The fields of a lease's journal record that the planner reads. */
export type JournalFacts = Pick<
  LeaseRecord,
  | "order"
  | "envelope"
  | "isInterruptible"
  | "steps"
  | "quote"
  | "key"
  | "hiredAt"
  | "attempt"
  | "attemptAt"
  | "restartedAt"
  | "strikes"
  | "retries"
  | "stopCause"
  | "stopSentAt"
  | "pause"
  | "resume"
  | "checkpoint"
  | "savedAttempt"
  | "tornAttempt"
  | "trialAttempt"
  | "fallback"
  | "run"
  | "round"
  | "result"
  | "keepsUntil"
  | "left"
>;

/** The workers of a lease, as the cluster shows them. */
export type ObservedLease = Pick<
  LeaseObservation,
  | "stage"
  | "attempt"
  | "workers"
  | "end"
  | "reason"
  | "diskFull"
  | "terminating"
  | "extendedSeconds"
  | "isPreempted"
>;

/**
 * The observed state of a lease's workers. `isReachable` is false if the cluster does not respond, or if the last
 * observation predates the daemon's last action. In both cases the workers may still be running.
 */
export type ClusterFacts =
  | { readonly isReachable: false }
  | {
      readonly isReachable: true;
      /**
       * The lease's workers. Undefined if the cluster has no objects for the lease; `missingFor` then says for how many
       * seconds.
       */
      readonly lease?: ObservedLease | undefined;
      readonly missingFor: number;
      /** How many seconds some workers have been missing or not ready. 0 while all are present. */
      readonly pendingFor: number;
      /** Seconds since the attempt ended; 0 while it runs. */
      readonly endedFor: number;
    };

/** Facts about the node itself. */
export interface NodeFacts {
  /** False if another daemon instance is using the same operator key, in which case this one must not sign. */
  readonly maySign: boolean;
  readonly diskFull: boolean;
  /** True if finished pods are left in place for inspection, as on local networks. */
  readonly keepFinishedPods: boolean;
  /** True if the lease's workers can reach those of the run's other providers, or if there are no others. */
  readonly isLinked: boolean;
  /** True if too many of the run's other leases have ended on the chain. */
  readonly isStranded?: boolean | undefined;
  /** When a network partition left the workers with too few of the run's other providers to continue. */
  readonly cutOffAt?: ChainTimeSeconds | undefined;
  /** Set if the lease is a replica whose group's lead has ended, or has been missing for too long. */
  readonly leadCause?: LeadStopCause | undefined;
  /** When the pods of orders that were never placed last stood in the way of other pods. */
  readonly clearedAt?: ChainTimeSeconds | undefined;
  /** Seconds for which nothing has suggested that the consumer is still launching the run: see `KeyWaits`. */
  readonly consumerSilentFor?: number | undefined;
  /** Seconds since a chunk was last transferred from or to the pods. */
  readonly copiedAgo?: number | undefined;
  /** How long the run's logs have been silent. Undefined while no command is running, and until the task spec has been read. */
  readonly silence?: LogSilence | undefined;
  /** True if the commands are stuck, and have a snapshot from which they may get further. */
  readonly isHung?: boolean | undefined;
  /** True while other leases use the GPU that this one pays for. */
  readonly hasGuests?: boolean | undefined;
  /** True while a guest of another lease may still be using a GPU of this one. */
  readonly isGpuContested?: boolean | undefined;
  /** True while a claim for this lease is in the transaction queue. */
  readonly isClaiming: boolean;
  /** True while the lease's final claim is in the transaction queue. */
  readonly isCompleting: boolean;
}
