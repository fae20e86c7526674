/** What a driver reports about a lease. */
import type { Inventory, LeaseRef, WorkerIncident } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { AgentState } from "./agents/agent-state.ts";
import type { GpuDevice } from "./gpu-devices.ts";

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

export type WorkerStandstill = NonNullable<AgentState["standstill"]>;

/** One worker of a lease. */
export interface WorkerObservation {
  /** The worker's index in the lease, from 0. */
  readonly rank: number;
  /** The worker's `NODE_RANK` in the latest attempt. Unset if the worker is not part of that attempt. */
  readonly place?: number;
  /** `lost` means that the worker's pod is gone or unreachable, and is being replaced. */
  readonly state: "pending" | "waiting" | "running" | "ended" | "lost";
  /**
   * @internal True if the pod is being evicted. Its files stay readable until `dismissEvicted` or the end of the grace
   * period.
   */
  readonly isEvicted?: boolean;
  /** @internal The name of the pod's Kubernetes node. */
  readonly machine?: string;
  /** @internal The id of the worker's only GPU, as its agent reports it. */
  readonly gpuId?: string;
  /** @internal Set if the pod was created with another pod's GPU. */
  readonly sharedGpuId?: string;
  readonly podName?: string;
  readonly podUid?: string;
  /** Exit code of the command's last attempt, 0 to 255. After a signal, 128 plus its number. */
  readonly exitCode?: number;
  /** @internal The incidents of that attempt. They belong only in the encrypted result. */
  readonly incidents?: readonly WorkerIncident[];
  /** @internal What that attempt had installed, which belongs only there too. */
  readonly inventory?: Inventory;
  /** @internal Set while the command makes no progress. */
  readonly standstill?: WorkerStandstill;
}

/** How an attempt ended. */
export interface AttemptOutcome {
  /** Exit code of the first command that failed; 0 if none did. */
  readonly exitCode: number;
  /** When the last command ended, in Unix seconds by the pod's clock. */
  readonly finishedAt: number;
  /** The command used more memory than ordered. */
  readonly outOfMemory: boolean;
  /** The reason code for the consumer, if the command was stopped because torch found no GPU. */
  readonly noGpu?: string;
  /** The command reached its time limit, `runSeconds`. */
  readonly timeLimit: boolean;
  /** @internal An eviction has cut the commands short, whatever their exit codes are. */
  readonly isEvicted?: boolean;
  /** @internal A command failed for lack of inputs that it had deleted, and its agent restores them at a restart. */
  readonly awaitsInputs?: boolean;
  /** The worker whose command determined the result. */
  readonly rank: number;
}

/** The bytes exchanged between workers and the Internet. */
export interface InternetTraffic {
  readonly sent: number;
  readonly received: number;
}

/** The state of one lease, as reported by the API server and the agents in the pods. */
export interface LeaseObservation extends LeaseRef {
  readonly namespace: string;
  readonly stage: LeaseStage;
  /** @internal All agents wait for a command, but the lease is pending until the kubelet reports their pods. */
  readonly isReadyEarly?: boolean;
  /** The number of the latest attempt, from 1, or 0 if no command has ever started. */
  readonly attempt: number;
  /** The lease's workers, in rank order. */
  readonly workers: readonly WorkerObservation[];
  /** How the newest attempt ended, after it has ended on all workers. */
  readonly end?: AttemptOutcome;
  /**
   * Kubernetes' reason for a pending pod's problem or for the end of the lease: `ImagePullBackOff`,
   * `Unschedulable`, `Evicted`. Missing while pending pods make progress.
   */
  readonly reason?: string;
  /** A human-readable sentence on what a pending lease is waiting for, or why its pods are gone. */
  readonly message?: string;
  /** A worker exceeded its storage. Its agent has ended the command, or the kubelet has deleted the pod with its files. */
  readonly diskFull?: boolean;
  /** @internal The scheduler is deleting a pod of this lease, to make room for one of higher priority. */
  readonly isPreempted?: boolean;
  /** @internal The machines on which a worker waits because its GPUs are in use outside Kubernetes. */
  readonly gpusInUseOn?: readonly string[];
  /** @internal What the first worker has found in a pod with GPUs, until its command starts. */
  readonly hardware?: { readonly gpus: readonly GpuDevice[]; readonly architecture: string | undefined };
  /** @internal Why the next snapshot should be taken early: a checkpoint was written, or a program is waiting for a commit. */
  readonly news?: "save" | "commit";
  /** Seconds by which the time limit of all running commands was extended. */
  readonly extendedSeconds?: number;
  /** True while a worker runs the task's setup script. */
  readonly isInSetup?: boolean;
  /** Bytes that the workers have exchanged with the Internet. */
  readonly traffic?: InternetTraffic;
  /** sha-256 of the image's manifest, as the container runtime resolved it. */
  readonly imageDigest?: Hex;
  /** The namespace is being deleted. */
  readonly terminating: boolean;
}
