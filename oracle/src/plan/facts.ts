import type { ChainLease, HiredLease } from "../chain/leases.ts";
import type { LeaseObservation } from "../cluster/driver.ts";
import type { LeaseRecord } from "../journal/leases.ts";
import type { Silence } from "./idle.ts";

/** Unix seconds of the chain's time. */
export type Seconds = number;

/** All facts on which decisions about a lease depend. */
export interface LeaseFacts {
  /** The current answer of the RPCs. */
  readonly chain: ChainLease;
  /** The last terms read from the chain. They stay available while no RPC answers. */
  readonly terms: HiredLease | undefined;
  readonly record: RecordFacts;
  readonly cluster: ClusterFacts;
  readonly node: NodeFacts;
}

/** The relevant part of the journal. */
export type RecordFacts = Pick<
  LeaseRecord,
  | "order"
  | "envelope"
  | "steps"
  | "quote"
  | "key"
  | "hiredAt"
  | "attempt"
  | "attemptAt"
  | "restartedAt"
  | "strikes"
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
export type SeenLease = Pick<
  LeaseObservation,
  "stage" | "attempt" | "workers" | "end" | "reason" | "diskFull" | "terminating" | "extendedSeconds"
>;

/**
 * What the cluster says about the lease's workers. `isReachable` is false if the cluster does not answer, or
 * if the last list is older than the daemon's own last step. Then the workers may be running.
 */
export type ClusterFacts =
  | { readonly isReachable: false }
  | {
      readonly isReachable: true;
      /** Undefined: the cluster has had nothing of the lease for `missingFor` seconds. */
      readonly lease?: SeenLease | undefined;
      readonly missingFor: number;
      /** Seconds since workers are missing or not ready; 0 while all are there. */
      readonly pendingFor: number;
      /** Seconds since the attempt ended; 0 while it runs. */
      readonly endedFor: number;
    };

/** Facts about the node itself. */
export interface NodeFacts {
  /** False if another daemon uses this key, so that this one must not sign. */
  readonly maySign: boolean;
  readonly diskFull: boolean;
  /** True if finished pods are kept for inspection (local networks). */
  readonly keepFinishedPods: boolean;
  /** The lease's workers can reach those of the run's other providers, if there are any. */
  readonly isLinked: boolean;
  /** Since when they reach too few of them to go on. */
  readonly cutOffAt?: Seconds | undefined;
  /** Seconds since a part last came from the pods. */
  readonly copiedAgo?: number | undefined;
  /** Missing while no command runs, and until the task's spec is read. */
  readonly silence?: Silence | undefined;
  /** The lease's claim is in the transaction queue. */
  readonly isClaiming: boolean;
  /** The lease's last claim is in the transaction queue. */
  readonly isCompleting: boolean;
}
