/**
 * The interface through which the daemon runs leases on its cluster.
 *
 * A lease's pods are created before the consumer orders, and an agent in each waits for the command. The daemon then
 * starts an attempt, observes it, takes snapshots of its folders, and finally releases the pods and deletes their
 * namespace. Files move in both directions as encrypted chunks. Every call is safe to repeat, so a daemon can resume after
 * a crash.
 */

import type { Duplex } from "node:stream";
import type {
  Digest,
  Envelope,
  Isolation,
  LeaseRef,
  RegistryLogin,
  RequestOf,
  TaskGroup,
  TaskSpec,
  VolumeKey,
  WorkerStacks,
  WorkerStats,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { FreezeRequest, ThawRequest, WorkerFileState } from "./agents/moment.ts";
import type { LeaseObservation } from "./observation.ts";
import type { ClusterMachine } from "./pools.ts";
import type { SharedGpu } from "./shared-gpu.ts";
import type { UnsoldHardware } from "./unsold-hardware.ts";

export type {
  AttemptOutcome as LeaseEnd,
  InternetTraffic as Traffic,
  LeaseStage,
  WorkerObservation,
} from "./observation.ts";
export type { LeaseObservation, WorkerFileState };

/** Describes the pods to create before the consumer orders, when their command is still unknown. */
export interface LeasePodsRequest extends LeaseRef {
  /** The task's requirements. `workers` is the number of pods. */
  readonly envelope: Envelope;
  /** The pools of machines that the lease's price covers: see `poolOf`. Default: all. */
  readonly pools?: readonly string[] | undefined;
  /** The hostname of the machine to which a test's pods are pinned. */
  readonly host?: string | undefined;
  /** Another lease's GPU, which the pod gets although its envelope requests none. */
  readonly sharedGpu?: SharedGpu | undefined;
  /** Whether the owner's pods may preempt these. Default: the driver's `ownerFirst`. */
  readonly isInterruptible?: boolean | undefined;
  /** Registry credentials for a private image. They are known only after the consumer has ordered. */
  readonly login?: RegistryLogin | undefined;
}

/** A host in the provider's private network that the provider has opened to tasks. */
export interface PrivateHost {
  readonly host: string;
  readonly port: number;
  /** The host's IP addresses that tasks may reach. */
  readonly addresses: readonly string[];
  /** Why `addresses` is empty, worded to follow the host's name in a message to the provider. */
  readonly problem?: string;
}

/** The new time limit of a lease's commands, in seconds. */
export interface TimeLimitExtension {
  /** The pods' time limit before this run's extensions. */
  readonly duration: number;
  /** The time added by this run's extensions. If it is 0, the pods' lifetime is extended but not the commands' limit. */
  readonly extendedSeconds: number;
  /** The maximum time for which the commands may still run, counted from now. */
  readonly mostSeconds: number;
}

/** The store of encrypted chunks on the node's disk. */
export interface ChunkStorage {
  has(name: Digest): Promise<boolean>;
  /** Returns a chunk's encrypted bytes, at most `MAX_SEALED_BYTES`. Throws if the chunk is missing. */
  read(name: Digest): Promise<Uint8Array>;
  /** Stores an encrypted chunk unless it exists. Throws `BLOB_CORRUPT` if `name` is not the digest of the bytes. */
  put(name: Digest, bytes: Uint8Array): Promise<void>;
  /** @internal Transfers chunks to and from pods with a reachable IP address, bypassing this thread. */
  readonly plane?: ChunkDataPlane;
}

/** An agent's `HOST:PORT`, and the token that authorises chunk transfers to and from it. */
export interface PodEndpoint {
  readonly address: string;
  readonly token: string;
}

/** An agent's `HOST:PORT`, its certificate as DER in base64, and a token for one ssh connection. */
export type AgentSshEndpoint = Readonly<Record<"address" | "certificate" | "token", string>>;

/** Direct transfers between the chunk store and pods. They throw `PEER_UNREACHABLE` if a pod does not answer. */
export interface ChunkDataPlane {
  /** Returns the chunks that the store already has, which a snapshot need not transfer. */
  known(): Promise<readonly Digest[]>;
  /** Returns the size of each chunk in bytes, or 0 for one that the store lacks. */
  sizes(names: readonly Digest[]): Promise<readonly number[]>;
  /** Reports that pods have passed chunks to each other, so that the transfer does not count as stalled. */
  noteProgress(): void;
  send(pod: PodEndpoint, names: readonly Digest[], signal: AbortSignal): Promise<void>;
  receive(
    pod: PodEndpoint,
    requested: SnapshotRequest,
    signal: AbortSignal,
  ): Promise<Omit<Snapshot, "parts"> | undefined>;
}

/** What the workers of a lease must know about a run with several providers. */
export interface WorkerMeshConfig {
  /** Ranks of the lease's workers. */
  readonly ranks: readonly number[];
  /** Number of workers at all providers. */
  readonly workers: number;
  /** The seed of the Ed25519 key with which this lease's workers authenticate to the other workers. */
  readonly key: Hex;
  /** The token with which the node's mesh relay authenticates to this lease's workers. */
  readonly token: Hex;
  /** The run's leases at other providers. `key` is the public key of their workers. */
  readonly far: readonly (LeaseRef & {
    readonly ranks: readonly number[];
    readonly key: Hex;
    /** True if its commands are over, so that new connections to it fail at once. */
    readonly hasEnded?: boolean | undefined;
  })[];
  /** Set if the lease is one replica of a role. */
  readonly group?: TaskGroup | undefined;
}

/** A file tree under /input that has its own encryption key, because its data outlives the run. */
export interface InputTreeWithKey {
  readonly root: Digest;
  /** The tree's folder under /input, with which all its paths begin. Empty for the consumer's own inputs. */
  readonly to: string;
  /** The 32 secret bytes from which the tree's key is derived. */
  readonly seed: Hex;
  readonly salt: Hex;
}

/** A volume to set up in the workers, that is, a folder that outlives the run: see `VolumeKey`. */
export interface WorkerVolume extends Pick<InputTreeWithKey, "seed" | "salt"> {
  readonly folder: string;
  /** Identifies the run that saves this volume. When it changes, a reused pod also restores `from`. */
  readonly line?: string | undefined;
  /** The saved content with which a new pod's volume starts. */
  readonly from?: VolumeKey["from"];
}

/** What runs in the prepared pods. */
export interface StartAttemptRequest {
  /** The attempt's number, from 1. Each attempt starts only once, after ending the commands of the previous one. */
  readonly attempt: number;
  readonly spec: TaskSpec;
  /** The task key's 32 secret bytes. */
  readonly seed: Hex;
  /** The root digest of the inputs' file tree. */
  readonly inputs?: Digest | undefined;
  /** Additional file trees to unpack in /input. */
  readonly trees?: readonly InputTreeWithKey[] | undefined;
  /** The root digests of the checkpoint's trees, by rank. Every worker gets all their files, unless the spec sets `ownShards`. */
  readonly checkpoint?: readonly Digest[];
  /** The `NODE_RANK` that saved each tree in `checkpoint`. */
  readonly savedBy?: readonly number[] | undefined;
  /** Roots of what earlier attempts wrote to /output and the working folder, by `NODE_RANK`. Every pod returns to those of its rank. */
  readonly outputs?: readonly (Digest | undefined)[] | undefined;
  /** A line for the first worker's log. */
  readonly notice?: string | undefined;
  /** Names of the variables whose values the agents mask in the log. */
  readonly masked?: readonly string[] | undefined;
  readonly volumes?: readonly WorkerVolume[] | undefined;
  /** Set when a later run reuses the pods: its number, its first attempt, and the number of the run whose setup still applies. */
  readonly round?: Readonly<Record<"number" | "firstAttempt" | "setup", number>> | undefined;
  /**
   * True if the run must see nothing of the one before it in these pods. If they cannot be cleaned, the driver throws an error
   * with the detail `isSpoiled`.
   */
  readonly isClean?: boolean | undefined;
  /** Seconds until the commands get SIGTERM. Their output can still be read afterwards. */
  readonly runSeconds: number;
  /** The minimum number of ready workers needed to start. Default: all. */
  readonly fewest?: number;
  /** The index of this provider in the run, if the run has several. */
  readonly site?: number | undefined;
}

/** Encrypted inputs to preload into waiting pods: chunk digests, and the trees whose keys are known before the order. */
export type InputsToPreload = {
  readonly names: readonly Digest[];
  /** The rank of the only worker that needs these chunks. Default: all workers get them. */
  readonly rank?: number | undefined;
  /** The rank in the whole run of this node's first worker, which selects the shares of split `trees`. Default: 0. */
  readonly firstRank?: number | undefined;
} & Pick<StartAttemptRequest, "trees">;

/** Which log to read, and from which byte on. */
export type ReadLogOptions = Omit<RequestOf<"logs">, keyof LeaseRef>;

/** The bytes of a log from `offset` on. */
export type LogBytes = { readonly offset: number; readonly bytes: AsyncIterable<Uint8Array> };

/** What a snapshot should contain. */
export interface SnapshotRequest {
  /** The folder to copy: `output`, `checkpoint`, or the `folder` of a `WorkerVolume`. */
  readonly folder: string;
  readonly maxBytes: number;
  readonly have?: readonly Digest[];
  /** The version to assign to a volume's changed entries. */
  readonly stamp?: string | undefined;
  /** If true, the snapshot uses the files as they were frozen by `freeze`. */
  readonly isFrozen?: boolean;
  /** @internal The name under which the files were frozen. */
  readonly hold?: string | undefined;
  /** @internal Limits how much new data of the home and temporary folders is copied. */
  readonly scratchBytes?: number | undefined;
  /** @internal True for the last snapshot of a run. */
  readonly isResult?: boolean | undefined;
  /** If true, files that look half-written are marked as such in the snapshot. */
  readonly isCut?: boolean;
}

/** A copy of a worker's folder, stored as encrypted chunks on the node's disk. */
export interface Snapshot {
  /** The root digest, which identifies the file tree. */
  readonly root: Digest;
  /** Every chunk of the tree, including root and index. Empty if the store fetched them directly from the pod. */
  readonly parts: readonly Digest[];
  /** The tree's encrypted size, in bytes. */
  readonly size: number;
}

/** The target of a session with a worker: another command in its container, or a TCP port of the pod. */
export type SessionTarget =
  Omit<RequestOf<"shell">, "taskId" | "index" | "rank"> | Pick<RequestOf<"dial">, "port">;

/** GPUs of one model on the machine with the hostname `host`. */
export type UnallocatedGpus = Pick<ClusterMachine, "gpus" | "gpuModel"> & { readonly host: string };

/** The cluster's total and free resources, and how well it isolates pods. */
export interface ClusterCapacity {
  /** @internal True if some GPUs are simulated, so that no program can use them. */
  readonly hasSimulatedGpus?: boolean;
  /** The strongest isolation that the cluster supports. */
  readonly isolation: Isolation;
  /** The kinds of machines with their total resources, the largest first. */
  readonly machines: readonly ClusterMachine[];
  /** The free resources of each schedulable machine. */
  readonly free: readonly ClusterMachine[];
  /** @internal Explains the machines and GPUs that cannot be sold. */
  readonly unsold?: () => readonly UnsoldHardware[];
  /** @internal Returns what would be free if these leases had ended too. */
  readonly freeWithout?: (leases: readonly LeaseRef[]) => readonly ClusterMachine[];
  /** @internal Returns what is free on the Kubernetes node of this name. */
  readonly freeOn?: (machine: string) => readonly ClusterMachine[];
  /** @internal Returns the GPUs that no pod has on a machine, tested or not. It takes the machine's name or hostname. */
  readonly unallocatedGpusOn?: (machine: string) => readonly UnallocatedGpus[];
}

/** The images on the schedulable machines, as their kubelets last reported them. */
export interface ClusterImages {
  /** Every name of every image, by digest (`host/name@sha256:...`) and by tag. */
  readonly names: ReadonlySet<string>;
  /** False if there may be more images, because a kubelet reported its maximum number (50 by default). */
  readonly isComplete: boolean;
}

/**
 * The daemon's access to one Kubernetes cluster. Every call can be repeated after a crash, and affects only this daemon's
 * objects. Errors are `CLUSTER_UNREACHABLE` (try again) and `CLUSTER_REFUSED` (final).
 */
export interface ClusterDriver {
  /** Connects, and finds out whether the cluster supports user namespaces and gang scheduling. */
  start(signal: AbortSignal): Promise<void>;
  stop(): Promise<void>;
  /** Turns user namespaces off or back on for new pods, after a test has shown whether they work. */
  useUserNamespaces?(works: boolean): void;
  /**
   * Lists this daemon's leases from the API server, with the latest state of their agents. With `isCached`, it reuses the
   * last list, updated with watch events and this driver's own writes. Throws `CLUSTER_UNREACHABLE` rather than return an
   * incomplete list.
   */
  observe(signal: AbortSignal, isCached?: boolean): Promise<readonly LeaseObservation[]>;
  /**
   * Calls `listener` when a lease may have changed, and returns a function that unsubscribes. Changes can be missed, so
   * also call `observe` regularly.
   */
  onHint(listener: () => void): () => void;
  /**
   * Creates a lease's namespace with its restrictions, and a Job with a pod for each worker, in which an
   * agent waits for the command.
   */
  prepare(order: LeasePodsRequest, signal: AbortSignal): Promise<void>;
  /** Sends encrypted inputs to the waiting pods before the consumer orders, and decrypts those whose keys are already known. */
  preload(key: LeaseRef, inputs: InputsToPreload, parts: ChunkStorage, signal: AbortSignal): Promise<void>;
  /**
   * Tells the running agents of a lease about the run's other workers. Returns address and port of each, by its
   * rank in the whole run.
   */
  connect(key: LeaseRef, mesh: WorkerMeshConfig, signal: AbortSignal): Promise<ReadonlyMap<number, string>>;
  /** Whether the daemon can reach pod IP addresses. If not, it cannot connect its workers to those of other providers. */
  readonly reachesPods: boolean;
  /**
   * Decrypts inputs and checkpoint on all workers, then starts the attempt on all of them. Safe to repeat.
   * Throws `CLUSTER_UNREACHABLE` while too many workers are missing. Then no command has started, or
   * `observe` does not return `running`.
   */
  run(key: LeaseRef, order: StartAttemptRequest, parts: ChunkStorage, signal: AbortSignal): Promise<void>;
  /** Gives the pods and the running commands more time. Safe to repeat. */
  extend(key: LeaseRef, order: TimeLimitExtension, signal: AbortSignal): Promise<void>;
  /**
   * Sends SIGTERM to all processes of the commands, and SIGKILL after the task's grace period. A save that is being written
   * gets longer, unless any call has `isUrgent`. Does not wait for their end.
   */
  stopMain(key: LeaseRef, signal: AbortSignal, isUrgent?: boolean): Promise<void>;
  /**
   * Copies one worker's folder into the chunk store `parts`, up to `maxBytes` of unencrypted data. Files that did not fit
   * are listed in the tree. `have` lists chunks that the store may already contain, such as those of the last snapshot, so
   * that they are not sent again. Returns undefined if the folder is empty, or if a checkpoint changed while it was being
   * read.
   */
  snapshot(
    key: LeaseRef,
    rank: number,
    options: SnapshotRequest,
    parts: ChunkStorage,
    signal: AbortSignal,
  ): Promise<Snapshot | undefined>;
  /** @internal Describes or freezes a worker's files. */
  freeze(key: LeaseRef, rank: number, signal: AbortSignal, request: FreezeRequest): Promise<WorkerFileState>;
  /** @internal Undoes `freeze`. */
  thaw(key: LeaseRef, rank: number, request: ThawRequest, signal: AbortSignal): Promise<void>;
  /**
   * Reads a worker's stdout and stderr, starting at byte `offset`. The returned `offset` is higher if the agent has
   * discarded those bytes. The stream also ends at such a gap, so call again from there. With `follow`, it continues until
   * the attempt ends.
   */
  readLog(key: LeaseRef, options: ReadLogOptions, signal: AbortSignal): Promise<LogBytes>;
  /**
   * Opens a session with a worker, as frames of `WorkerSession`. It ends with the signal. Throws `PORT_CLOSED` if nothing listens on
   * the port.
   */
  join(key: LeaseRef, rank: number, target: SessionTarget, signal: AbortSignal): Promise<Duplex>;
  /** @internal Makes a worker expect an ssh connection. Returns undefined if its address cannot be reached. */
  admitSsh?(key: LeaseRef, rank: number, signal: AbortSignal): Promise<AgentSshEndpoint | undefined>;
  /** Returns the current resource usage of a worker's container. Set `disk` to false to skip measuring its files. */
  stats(key: LeaseRef, rank: number, signal: AbortSignal, disk?: boolean): Promise<WorkerStats>;
  /** @internal Returns where a worker's Python threads are. */
  stacks?(key: LeaseRef, rank: number, signal: AbortSignal): Promise<WorkerStacks>;
  /**
   * @internal Writes a notice and the stacks of some ranks into a worker's log. `hungAttempt` will get no time to end.
   * `exitSeconds` ends the programs whose main script has been over for that long, each with its own exit code.
   */
  logStacks?(
    key: LeaseRef,
    rank: number,
    order: {
      readonly notice?: string;
      readonly ranks: readonly number[];
      readonly hungAttempt?: number;
      readonly exitSeconds?: number;
    },
    signal: AbortSignal,
  ): Promise<void>;
  /** @internal Deletes a lease's evicted pods, so that new pods take over their ranks. Their data is lost. */
  dismissEvicted?(key: LeaseRef, signal: AbortSignal): Promise<void>;
  /** Ends the agents, so that the pods complete and free their machines. Their data is lost. */
  release(key: LeaseRef, signal: AbortSignal): Promise<void>;
  /** Deletes all objects of a lease, and waits until they are gone. */
  tearDown(key: LeaseRef, signal: AbortSignal): Promise<void>;
  /** Reads total and free resources. Ignores pods of the leases in `without`, which can be evicted. */
  capacity(signal: AbortSignal, without?: readonly LeaseRef[]): Promise<ClusterCapacity>;
  /** Returns the current load of the leases' GPUs. Empty if NVIDIA's DCGM exporter is missing or not accessible. */
  gpuLoads(signal: AbortSignal): Promise<readonly GpuLoad[]>;
  /** Returns the IP addresses of the machines. */
  addresses(signal: AbortSignal): Promise<readonly string[]>;
  /** Returns the hosts in the provider's private network that tasks may reach. A driver without this method has none. */
  privateHosts?(): Promise<readonly PrivateHost[]>;
  /** Lists the images on the machines. A new image appears within a minute. */
  images(signal: AbortSignal): Promise<ClusterImages>;
  /**
   * Acquires the lock that allows only one daemon for each key. The same instance gets it back at once.
   * Throws `LEADER_LOCK_HELD`, which names the holder.
   */
  acquireLeaderLock(
    lock: { readonly node: Address; readonly instanceId: string },
    signal: AbortSignal,
  ): Promise<LeaderLock>;
}

/** A leader lock that this daemon holds. */
export interface LeaderLock {
  /** Fires when another daemon has taken the lock, in which case this daemon must exit. */
  readonly lost: AbortSignal;
  release(): Promise<void>;
}

/** The current utilisation of one GPU by a task. */
export interface GpuLoad {
  /** The lease's namespace, and the worker's pod in it. */
  readonly namespace: string;
  readonly pod: string;
  /** The GPU's number on its machine. For a MIG instance, the instance's number follows, as in `0.3`. */
  readonly gpu: string;
  /** The fraction of time for which the GPU is busy, from 0 to 1. */
  readonly load?: number;
  readonly memoryBytes?: number;
}
