/** What a driver reports about a lease. */
import type { LeaseRef } from "@dekuper/protocol";
import type { Hex } from "viem";

/**
 * The common state of a lease's workers.
 * - `pending`: not all workers are ready yet, or a lost one is being replaced; `reason` and `message` say
 * what the lease is waiting for
 * - `ready`: all workers are there, and at least one is waiting for the next attempt
 * - `running`: the attempt is running on all workers that take part in it; `reason` and `message` say what a
 * missing worker is waiting for
 * - `ended`: the attempt has ended on all workers, and their output can be read
 * - `gone`: the pods are gone for good
 */
export type LeaseStage = "pending" | "ready" | "running" | "ended" | "gone";

/** One worker of a lease. */
export interface WorkerObservation {
  /** 0 to workers - 1. */
  readonly rank: number;
  /** `NODE_RANK` of its command in the newest attempt. Missing if the worker does not take part. */
  readonly place?: number;
  /** `lost`: its pod is gone or unreachable, and a new one is replacing it. */
  readonly state: "pending" | "waiting" | "running" | "ended" | "lost";
  /** @internal Kubernetes is ending its pod. The files can be read until `dismissEvicted`, or until the notice expires. */
  readonly isEvicted?: boolean;
  readonly podName?: string;
  readonly podUid?: string;
  /** Exit code of the command's last attempt, 0 to 255. After a signal, 128 plus its number. */
  readonly exitCode?: number;
}

/** How an attempt ended. */
export interface LeaseEnd {
  /** Exit code of the first command that failed; 0 if none did. */
  readonly exitCode: number;
  /** Unix time, seconds, by the pod's clock. */
  readonly finishedAt: number;
  /** The command used more memory than ordered. */
  readonly outOfMemory: boolean;
  /** Set if the command was ended because its torch saw no GPU: the reason for the consumer. */
  readonly noGpu?: string;
  /** The command reached its time limit, `runSeconds`. */
  readonly timeLimit: boolean;
  /** @internal An eviction has cut the commands short, whatever their exit codes are. */
  readonly isEvicted?: boolean;
  /** The worker whose command determined the result. */
  readonly rank: number;
}

/** Bytes between workers and the Internet. */
export interface Traffic {
  readonly sent: number;
  readonly received: number;
}

/** The state of one lease, as reported by the API server and the agents in the pods. */
export interface LeaseObservation extends LeaseRef {
  readonly namespace: string;
  readonly stage: LeaseStage;
  /** @internal All agents wait for a command, but the lease is pending until the kubelet reports their pods. */
  readonly isReadyEarly?: boolean;
  /** Number of the newest attempt, from 1; 0: no command was ever started. */
  readonly attempt: number;
  /** By rank. */
  readonly workers: readonly WorkerObservation[];
  /** How the newest attempt ended, after it has ended on all workers. */
  readonly end?: LeaseEnd;
  /**
   * Kubernetes' reason for a pending pod's problem or for the end of the lease: `ImagePullBackOff`,
   * `Unschedulable`, `Evicted`. Missing while pending pods make progress.
   */
  readonly reason?: string;
  /** What a pending lease is waiting for, or why it is gone, as a sentence for people. */
  readonly message?: string;
  /** A worker exceeded its storage. Its agent has ended the command, or the kubelet has deleted the pod with its files. */
  readonly diskFull?: boolean;
  /** @internal Why the next snapshot should come early. */
  readonly news?: "save" | "commit";
  /** Seconds by which the time limit of all running commands was moved. */
  readonly extendedSeconds?: number;
  /** What the daemon can do with these pods, whose agents may be older. Missing until an agent has reported. */
  readonly features?: readonly string[];
  /** Bytes that the workers have exchanged with the Internet. */
  readonly traffic?: Traffic;
  /** sha-256 of the image's manifest, as the container runtime resolved it. */
  readonly imageDigest?: Hex;
  /** The namespace is being deleted. */
  readonly terminating: boolean;
}
