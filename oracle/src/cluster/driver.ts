import type { Duplex } from "node:stream";
import type {
  Digest,
  Envelope,
  Isolation,
  LeaseRef,
  RegistryLogin,
  RequestOf,
  TaskSpec,
  VolumeKey,
  WorkerStats,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { FreezeAction, Moment } from "./agents/moment.ts";
import type { LeaseObservation } from "./observation.ts";
import type { ClusterMachine } from "./pools.ts";

export type { LeaseEnd, LeaseStage, Traffic, WorkerObservation } from "./observation.ts";
export type { LeaseObservation, Moment };

/** The pods to create before the node is hired, when their command is still unknown. */
export interface PodOrder extends LeaseRef {
  /** The task's requirements. `workers` is the number of pods. */
  readonly envelope: Envelope;
  /** The pools of machines that the lease's price covers: see `poolOf`. Default: all. */
  readonly pools?: readonly string[] | undefined;
  /** The one machine for the pods of a test. */
  readonly host?: string | undefined;
  /** Registry login for a private image, known only after the hire. */
  readonly login?: RegistryLogin | undefined;
}

/** A host of the provider's own network that it has named. */
export interface PrivateHost {
  readonly host: string;
  readonly port: number;
  /** Those of its addresses that tasks may reach. */
  readonly addresses: readonly string[];
  /** Why there are none, for the provider. It follows the name in a sentence. */
  readonly problem?: string;
}

/** The new time limit of a lease's commands, in seconds. */
export interface ExtendOrder {
  /** The pods' time before the extensions of this run. */
  readonly duration: number;
  /** What those have added. 0: only the pods get more time. */
  readonly extendedSeconds: number;
  /** The most that the commands may run from now on. */
  readonly mostSeconds: number;
}

/** Sealed parts on the node's disk. */
export interface Parts {
  has(name: Digest): Promise<boolean>;
  /** The sealed bytes, at most `MAX_SEALED_BYTES`. Throws if the part is not there. */
  read(name: Digest): Promise<Uint8Array>;
  /** Stores a sealed part, unless it exists. Throws `BLOB_CORRUPT` if the name is not that of the bytes. */
  put(name: Digest, bytes: Uint8Array): Promise<void>;
  /** @internal Moves parts without this thread, where a pod's address can be reached. */
  readonly plane?: DataPlane;
}

/** An agent's `HOST:PORT`, and the token with which parts move there. */
export interface PodWay {
  readonly address: string;
  readonly token: string;
}

/** An agent's `HOST:PORT`, its certificate as DER in base64, and a token for one ssh connection. */
export type SshWay = Readonly<Record<"address" | "certificate" | "token", string>>;

/** The store's own connections to pods. They throw `PEER_UNREACHABLE` if a pod does not answer. */
export interface DataPlane {
  /** The parts that a snapshot need not bring. */
  known(): Promise<readonly Digest[]>;
  send(pod: PodWay, names: readonly Digest[], signal: AbortSignal): Promise<void>;
  receive(pod: PodWay, wish: SnapshotWish, signal: AbortSignal): Promise<Omit<Snapshot, "parts"> | undefined>;
}

/** What the workers of a lease must know about a run with several providers. */
export interface Mesh {
  /** Ranks of the lease's workers. */
  readonly ranks: readonly number[];
  /** Number of workers at all providers. */
  readonly workers: number;
  /** Seed of the Ed25519 key with which they prove to the others who they are. */
  readonly key: Hex;
  /** The node's door presents it to them. */
  readonly token: Hex;
  /** The leases of the same run at other providers. `key`: public key of their workers. */
  readonly far: readonly (LeaseRef & {
    readonly ranks: readonly number[];
    readonly key: Hex;
  })[];
}

/** A tree below /input with a key of its own: data that outlives the run. */
export interface KeyedTree {
  readonly root: Digest;
  /** Its place below /input. All its paths begin with it. Empty: it has the consumer's own inputs. */
  readonly to: string;
  /** 32 secret bytes. */
  readonly seed: Hex;
  readonly salt: Hex;
}

/** A folder of the workers that outlives the run: see `VolumeKey`. */
export interface VolumeOrder extends Pick<KeyedTree, "seed" | "salt"> {
  readonly folder: string;
  /** Names the run that saves it. If that changes, a kept pod gets `from` too. */
  readonly line?: string | undefined;
  /** What a new pod begins with. */
  readonly from?: VolumeKey["from"];
}

/** What runs in the prepared pods. */
export interface RunOrder {
  /** Number from 1. Each attempt starts only once. A new attempt first ends the commands of the previous one. */
  readonly attempt: number;
  readonly spec: TaskSpec;
  /** The task key's 32 secret bytes. */
  readonly seed: Hex;
  /** Root of the inputs' tree. */
  readonly inputs?: Digest | undefined;
  /** Other trees in /input. */
  readonly trees?: readonly KeyedTree[] | undefined;
  /** Roots of the checkpoint's trees, by rank. Every worker gets the files of all, unless the spec has `ownShards`. */
  readonly checkpoint?: readonly Digest[];
  /** The `NODE_RANK` that has saved each of these trees. */
  readonly savedBy?: readonly number[] | undefined;
  /** Roots of what earlier attempts wrote to /output and the working folder, by `NODE_RANK`. A pod that takes over a rank gets its files. */
  readonly outputs?: readonly (Digest | undefined)[] | undefined;
  /** Makes the pods that keep their ranks return to `outputs` too. */
  readonly rollsBack?: boolean;
  /** A line for the first worker's log. */
  readonly notice?: string | undefined;
  /** Names of the variables whose values the agents mask in the log. */
  readonly masked?: readonly string[] | undefined;
  readonly volumes?: readonly VolumeOrder[] | undefined;
  /** Set from the second run in the same pods on. */
  readonly round?: Readonly<Record<"number" | "firstAttempt" | "setup", number>> | undefined;
  /** Seconds until the commands get SIGTERM. Their output can still be read afterwards. */
  readonly runSeconds: number;
  /** Minimum number of workers for the start. Default: all. */
  readonly fewest?: number;
  /** The lease's site, if the run has several providers. */
  readonly site?: number | undefined;
}

/** Sealed inputs for waiting pods: the names of their parts, and the trees whose keys are known before the hire. */
export type EarlyInputs = {
  readonly names: readonly Digest[];
  /** The only worker that needs these parts. Default: all. */
  readonly rank?: number | undefined;
} & Pick<RunOrder, "trees">;

/** Which log to read, and from which byte on. */
export type LogWish = Omit<RequestOf<"logs">, keyof LeaseRef>;

/** The bytes of a log from `offset` on. */
export type LogBytes = { readonly offset: number; readonly bytes: AsyncIterable<Uint8Array> };

/** What a snapshot should contain. */
export interface SnapshotWish {
  /** `output`, `checkpoint`, or that of a `VolumeOrder`. */
  readonly folder: string;
  readonly maxBytes: number;
  readonly have?: readonly Digest[];
  /** Marks the entries of a volume that have changed. */
  readonly stamp?: string | undefined;
  /** Takes the files that `freeze` holds. */
  readonly isFrozen?: boolean;
  /** Marks the files that look half-written. */
  readonly isCut?: boolean;
  /** Only an agent of release 0.3.0 leaves these folders out. */
  readonly heldBack?: readonly string[];
}

/** A folder of a worker, as sealed parts that lie on the node's disk. */
export interface Snapshot {
  /** Names the tree. */
  readonly root: Digest;
  /** Every part of the tree, root and index too. Empty if the store has received them by itself. */
  readonly parts: readonly Digest[];
  /** Sealed bytes of the tree. */
  readonly size: number;
}

/** The target of a session with a worker: another command in its container, or a TCP port of the pod. */
export type SessionTarget =
  | Omit<RequestOf<"shell">, "taskId" | "index" | "rank">
  | Pick<RequestOf<"dial">, "port">;

/** The cluster's total and free resources, and how well it isolates pods. */
export interface ClusterCapacity {
  /** The strongest isolation that the cluster supports. */
  readonly isolation: Isolation;
  /** The kinds of machines with their total resources, the largest first. */
  readonly machines: readonly ClusterMachine[];
  /** The free resources of each schedulable machine. */
  readonly free: readonly ClusterMachine[];
}

/** The images on the schedulable machines, as their kubelets last reported them. */
export interface ClusterImages {
  /** Every name of every image, by digest (`host/name@sha256:...`) and by tag. */
  readonly names: ReadonlySet<string>;
  /** False if there may be more images, because a kubelet reported its maximum number (50 by default). */
  readonly isComplete: boolean;
}

/**
 * The oracle's access to one Kubernetes cluster. Every call can be repeated after a crash, and affects only
 * objects of this oracle. Errors are `CLUSTER_UNREACHABLE` (try again) and `CLUSTER_REFUSED` (final).
 */
export interface ClusterDriver {
  /** Connects, and finds out whether the cluster supports user namespaces and gang scheduling. */
  start(signal: AbortSignal): Promise<void>;
  stop(): Promise<void>;
  /** Makes new pods without user namespaces, or with them again, because a test has shown what works. */
  useUserNamespaces?(works: boolean): void;
  /**
   * Lists all leases of this oracle from the API server, with the last state of the agents in their pods.
   * Throws `CLUSTER_UNREACHABLE` instead of returning an incomplete list.
   * With `isCached`, it adds to the last list what hints have told and what this driver has done since.
   */
  observe(signal: AbortSignal, isCached?: boolean): Promise<readonly LeaseObservation[]>;
  /** Calls `listener` when a lease may have changed, and returns a function that unsubscribes. Hints can get lost: also list regularly. */
  onHint(listener: () => void): () => void;
  /**
   * Creates a lease's namespace with its restrictions, and a Job with a pod for each worker, in which an
   * agent waits for the command.
   */
  prepare(order: PodOrder, signal: AbortSignal): Promise<void>;
  /** Sends sealed inputs to the waiting pods before the hire, and decrypts those whose keys are known already. */
  preload(key: LeaseRef, inputs: EarlyInputs, parts: Parts, signal: AbortSignal): Promise<void>;
  /**
   * Tells the running agents of a lease about the run's other workers. Returns address and port of each, by its
   * rank in the whole run.
   */
  connect(key: LeaseRef, mesh: Mesh, signal: AbortSignal): Promise<ReadonlyMap<number, string>>;
  /** False if the pods' addresses cannot be reached from here. Then the lease's workers cannot be connected to others. */
  readonly reachesPods: boolean;
  /**
   * Decrypts inputs and checkpoint on all workers, then starts the attempt on all of them. Safe to repeat.
   * Throws `CLUSTER_UNREACHABLE` while too many workers are missing. Then no command has started, or
   * `observe` does not return `running`.
   */
  run(key: LeaseRef, order: RunOrder, parts: Parts, signal: AbortSignal): Promise<void>;
  /** Gives the pods and the running commands more time. Safe to repeat. Needs the feature `extend`. */
  extend?(key: LeaseRef, order: ExtendOrder, signal: AbortSignal): Promise<void>;
  /** Sends SIGTERM to all processes of the commands, and SIGKILL after the task's grace period. Does not wait for their end. */
  stopMain(key: LeaseRef, signal: AbortSignal): Promise<void>;
  /**
   * Stores a folder of one worker in `parts`, at most `maxBytes` of plain data. The tree lists files that did
   * not fit. `have` names parts that `parts` may contain already, such as those of the last snapshot, so that
   * they are not sent again. Returns undefined if the folder is empty, or if a checkpoint changed while it
   * was read.
   */
  snapshot(
    key: LeaseRef,
    rank: number,
    options: SnapshotWish,
    parts: Parts,
    signal: AbortSignal,
  ): Promise<Snapshot | undefined>;
  /** @internal Describes a worker's files. Without an action, it holds CHECKPOINT_DIR between two saves. Returns undefined if its agent is too old. */
  freeze?(
    key: LeaseRef,
    rank: number,
    signal: AbortSignal,
    action?: FreezeAction,
  ): Promise<Moment | undefined>;
  /** @internal Ends that. With `isTorn`, the worker's log says that the last save was cut short. */
  thaw?(key: LeaseRef, rank: number, isTorn: boolean, signal: AbortSignal): Promise<void>;
  /**
   * Reads what a worker's command wrote to stdout and stderr, from `offset` bytes on. The answer's `offset` is higher if the
   * agent no longer has them. The bytes end at such a gap: read on from there. With `follow` they end when the attempt does.
   */
  readLog(key: LeaseRef, options: LogWish, signal: AbortSignal): Promise<LogBytes>;
  /**
   * Opens a session with a worker, as frames of `WorkerSession`. It ends with the signal. Throws `PORT_CLOSED` if nothing listens on
   * the port.
   */
  join(key: LeaseRef, rank: number, target: SessionTarget, signal: AbortSignal): Promise<Duplex>;
  /** @internal Makes a worker expect an ssh connection. Returns undefined if its address cannot be reached, or its agent is too old. */
  admitSsh?(key: LeaseRef, rank: number, signal: AbortSignal): Promise<SshWay | undefined>;
  /** Returns the current resource usage of a worker's container. `disk`: false to save the count of its files. */
  stats(key: LeaseRef, rank: number, signal: AbortSignal, disk?: boolean): Promise<WorkerStats>;
  /** @internal Lets the evicted pods of a lease go, so that new ones take their ranks. Their data is lost. */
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
  /** The hosts of the provider's own network that tasks may reach. Missing: none. */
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
  /** Fires when another daemon has taken the lock. Then this one must exit. */
  readonly lost: AbortSignal;
  release(): Promise<void>;
}

/** What one GPU does for a task now. */
export interface GpuLoad {
  /** The lease's namespace, and the worker's pod in it. */
  readonly namespace: string;
  readonly pod: string;
  /** The GPU's number on its machine. For a MIG instance, the instance's number follows, as in `0.3`. */
  readonly gpu: string;
  /** Share of the time in which it works, 0 to 1. */
  readonly load?: number;
  readonly memoryBytes?: number;
}
