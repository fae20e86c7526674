import assert from "node:assert/strict";
import { DekuperError, type Digest, type LeaseRef, TaskKey } from "@dekuper/protocol";
import { hexToBytes } from "viem";
import { leaseName } from "../../src/base/lease-name.ts";
import type {
  ChunkStorage,
  ClusterCapacity,
  ClusterDriver,
  InputsToPreload,
  LeaseObservation,
  LeasePodsRequest,
  LeaseStage,
  ReadLogOptions,
  Snapshot,
  StartAttemptRequest,
  TimeLimitExtension,
  WorkerFileState,
  WorkerObservation,
} from "../../src/cluster/driver.ts";
import { aMoment, inPhase } from "../leases/plan/builders.ts";
import { readTree, storeTree, type Texts } from "../trees.ts";

interface Worker {
  uid: string;
  state: WorkerObservation["state"];
  exitCode?: number;
  log: string;
  /** It was missing when the newest attempt began. */
  isOut?: boolean;
}

interface Lease extends LeaseRef {
  readonly workers: Worker[];
  attempt: number;
  isGone: boolean;
  key?: TaskKey;
  reason?: string;
  finishedAt?: number;
  extendedSeconds?: number;
}

const seconds = () => Math.floor(Date.now() / 1000);

/** A cluster whose pods are entries in a map: for tests of the daemon that move the chain and not the cluster. */
export class MemoryCluster implements ClusterDriver {
  /** Every lease whose pods were ever made, and every attempt that was ever started. */
  readonly made: string[] = [];
  readonly started: string[] = [];
  /** The files that the workers got with their last attempt, by folder and path, such as `input/seed.txt`. */
  readonly received = new Map<string, Texts>();
  /** Parts that lay in the pods before their lease was hired. */
  readonly preloaded = new Set<Digest>();
  /** What every worker leaves in /output and in CHECKPOINT_DIR, by path. */
  output: Texts = { "result.txt": "42\n" };
  checkpoint: Texts = {};
  /** What every attempt prints. */
  log = "hello\n";
  /** Why new pods do not come up, in Kubernetes' words. */
  refusal: string | undefined;
  /** The kubelet has evicted the pods, because their files exceeded the storage. */
  diskFull = false;
  gpus = 0;
  isolation: ClusterCapacity["isolation"] = "container";
  /** Called when a daemon takes the leader lock. */
  onLeaderLock: () => void = () => undefined;
  private readonly leases = new Map<string, Lease>();
  private readonly images_: ReadonlySet<string>;
  private pods = 0;
  private hint: () => void = () => undefined;

  constructor(images: readonly string[]) {
    this.images_ = new Set(images);
  }

  /** Leases whose commands run at all workers. */
  get running(): number {
    return [...this.leases.values()].filter((lease) => stageOf(lease) === "running").length;
  }
  get size(): number {
    return this.leases.size;
  }

  /** The running commands end. */
  exit(exitCode = 0): void {
    for (const lease of this.leases.values()) {
      if (stageOf(lease) !== "running") continue;
      lease.finishedAt = seconds();
      for (const worker of lease.workers) Object.assign(worker, { state: "ended", exitCode });
    }
    this.hint();
  }

  /** Every pod is lost, as with its machine, and none takes its place. */
  lose(): void {
    for (const lease of this.leases.values()) lease.isGone = true;
    this.hint();
  }

  /** The kubelet deletes every pod for its full disk. */
  evict(): void {
    this.diskFull = true;
    for (const { workers } of this.leases.values()) for (const worker of workers) worker.state = "lost";
    this.lose();
  }

  /** One worker of every lease is lost, and a new pod takes its place. */
  replace(rank: number): void {
    for (const { workers } of this.leases.values()) {
      const isOut = workers[rank]?.isOut ?? false;
      workers[rank] = { ...this.pod(), isOut };
    }
    this.hint();
  }

  /** One worker of every lease is lost, and nothing takes its place. The other commands end. */
  loseWorker(rank: number): void {
    this.exit(143);
    for (const { workers } of this.leases.values()) if (workers[rank]) workers[rank].state = "lost";
    this.hint();
  }

  reachesPods = false;
  connect = async () => new Map();
  addresses = async () => [];
  gpuLoads = async () => [];
  join = async () => assert.fail("This cluster has no sessions.");
  stats = async () => ({ at: Date.now(), memoryBytes: 2 ** 30 });
  start = () => Promise.resolve();
  stop = () => Promise.resolve();

  async observe(): Promise<readonly LeaseObservation[]> {
    return [...this.leases.values()].map((lease) => {
      const { taskId, index, attempt, finishedAt = 0, workers } = lease;
      const reason =
        lease.reason ?? (workers.some(({ state }) => state === "lost") ? "Unschedulable" : undefined);
      const active = workers.filter(({ isOut }) => isOut !== true);
      const stage = stageOf(lease);
      const exitCode = workers.find((worker) => worker.exitCode !== 0)?.exitCode ?? 0;
      const end = { exitCode, finishedAt, outOfMemory: false, timeLimit: false, rank: 0 };
      return {
        ...{ taskId, index, attempt, stage },
        namespace: leaseName(lease),
        workers: workers.map((worker, rank) => ({
          rank,
          state: worker.state,
          podUid: worker.uid,
          ...(attempt === 0 || worker.isOut ? {} : { place: active.indexOf(worker) }),
        })),
        terminating: false,
        ...(lease.extendedSeconds === undefined ? {} : { extendedSeconds: lease.extendedSeconds }),
        ...(this.diskFull ? { diskFull: true } : {}),
        imageDigest: `0x${"ef".repeat(32)}` as const,
        ...(stage === "ended" ? { end } : {}),
        ...(reason === undefined ? {} : { reason, message: reason }),
      };
    });
  }

  onHint(listener: () => void): () => void {
    this.hint = listener;
    return () => {
      this.hint = () => undefined;
    };
  }

  async prepare({ taskId, index, envelope }: LeasePodsRequest): Promise<void> {
    const key = leaseName({ taskId, index });
    if (this.leases.has(key)) return;
    this.made.push(key);
    const { refusal } = this;
    this.leases.set(key, {
      ...{ taskId, index, attempt: 0, isGone: false },
      workers: Array.from({ length: envelope.workers }, () => this.pod()),
      ...(refusal === undefined ? {} : { reason: refusal }),
    });
    this.hint();
  }

  async preload(_: LeaseRef, { names, trees = [] }: InputsToPreload, parts: ChunkStorage): Promise<void> {
    for (const name of [...names, ...trees.map(({ root }) => root)]) {
      await parts.read(name);
      this.preloaded.add(name);
    }
  }

  async run(key: LeaseRef, order: StartAttemptRequest, parts: ChunkStorage): Promise<void> {
    const { attempt, spec, seed, inputs, trees = [], checkpoint = [], fewest = spec.workers } = order;
    const lease = this.leases.get(leaseName(key));
    if (lease === undefined || lease.isGone || lease.attempt >= attempt) return;
    if (lease.workers.filter(({ state }) => state !== "lost").length < fewest)
      throw new DekuperError("CLUSTER_UNREACHABLE", "Workers are missing.");
    const taskKey = new TaskKey(hexToBytes(seed), spec.salt);
    const files: Record<string, string> = {};
    const open = async (folder: string, root: Digest, key = taskKey) => {
      const texts = await readTree(key, root, (name) => parts.read(name));
      for (const [path, text] of Object.entries(texts)) files[`${folder}/${path}`] ??= text;
    };
    for (const tree of trees) await open("input", tree.root, new TaskKey(hexToBytes(tree.seed), tree.salt));
    if (inputs !== undefined) await open("input", inputs);
    for (const root of checkpoint) await open("checkpoint", root);
    this.received.set(leaseName(key), files);
    this.started.push(leaseName(key));
    if (order.round?.firstAttempt === attempt) for (const worker of lease.workers) worker.log = "";
    Object.assign(lease, { attempt, key: taskKey, extendedSeconds: undefined });
    for (const worker of lease.workers) {
      worker.isOut = worker.state === "lost";
      if (worker.isOut) continue;
      worker.state = "running";
      worker.log += this.log;
    }
    this.hint();
  }

  async extend(key: LeaseRef, { extendedSeconds }: TimeLimitExtension): Promise<void> {
    if (extendedSeconds > 0) Object.assign(this.leases.get(leaseName(key)) ?? {}, { extendedSeconds });
    this.hint();
  }

  async stopMain(): Promise<void> {
    this.exit(143);
  }

  async freeze(key: LeaseRef, rank: number): Promise<WorkerFileState> {
    const { state, exitCode } = this.leases.get(leaseName(key))?.workers[rank] ?? {};
    const held = (texts: Texts) => ({
      state: JSON.stringify(texts),
      isEmpty: Object.keys(texts).length === 0,
    });
    return aMoment({
      ...held(this.checkpoint),
      output: held(this.output),
      hasEnded: state === "ended",
      ...inPhase(state === "ended" && exitCode === 0 ? "finished" : "calm"),
    });
  }
  thaw = () => Promise.resolve();

  async snapshot(
    key: LeaseRef,
    _rank: number,
    { folder }: { readonly folder: string },
    parts: ChunkStorage,
  ): Promise<Snapshot | undefined> {
    const taskKey = this.leases.get(leaseName(key))?.key;
    const texts = { output: this.output, checkpoint: this.checkpoint }[folder] ?? {};
    if (taskKey === undefined || Object.keys(texts).length === 0) return undefined;
    return storeTree(taskKey, Object.entries(texts), parts);
  }

  async readLog(key: LeaseRef, { rank, offset, follow }: ReadLogOptions, signal: AbortSignal) {
    const worker = this.leases.get(leaseName(key))?.workers[rank];
    const bytes = async function* () {
      yield Buffer.from(worker?.log.slice(offset) ?? "");
      while (follow && !signal.aborted && worker?.state === "running")
        await new Promise((resolve) => setTimeout(resolve, 20));
    };
    return { offset, bytes: bytes() };
  }

  async release(key: LeaseRef): Promise<void> {
    const lease = this.leases.get(leaseName(key));
    if (lease !== undefined) lease.isGone = true;
  }
  async tearDown(key: LeaseRef): Promise<void> {
    this.leases.delete(leaseName(key));
    this.hint();
  }

  async capacity(): Promise<ClusterCapacity> {
    const gpuModel = this.gpus === 0 ? "" : "H100";
    const machine = { gpus: this.gpus, gpuModel, vCpus: 8, memoryMiB: 16_384, storageMiB: 65_536, count: 1 };
    return { isolation: this.isolation, machines: [machine], free: [machine] };
  }
  async images() {
    return { names: this.images_, isComplete: true };
  }
  async acquireLeaderLock() {
    this.onLeaderLock();
    return { lost: new AbortController().signal, release: async () => undefined };
  }

  private pod(): Worker {
    return { uid: `pod-${++this.pods}`, state: this.refusal === undefined ? "waiting" : "pending", log: "" };
  }
}

function stageOf({ isGone, reason, workers: all }: Lease): LeaseStage {
  if (isGone) return "gone";
  const workers = all.filter(({ isOut }) => isOut !== true);
  if (reason !== undefined || workers.some(({ state }) => state === "lost")) return "pending";
  if (workers.some(({ state }) => state === "waiting")) return "ready";
  return workers.some(({ state }) => state === "running") ? "running" : "ended";
}
