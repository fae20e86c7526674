import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import {
  DekuperError,
  envelopeOf,
  type Isolation,
  type LeaseRef,
  openIndex,
  openRoot,
  sealTree,
  TaskKey,
  type TaskSpec,
} from "@dekuper/protocol";
import { bytesToHex, type Hex } from "viem";
import { taskPaths } from "../../cluster/agents/environment.ts";
import type { KubernetesApi, PodJson } from "../../cluster/api/kubernetes-api.ts";
import type {
  ChunkStorage,
  ClusterDriver,
  LeaseObservation,
  LeaseStage,
  Snapshot,
} from "../../cluster/driver.ts";
import {
  AGENT_MISMATCH_REASON,
  GPUS_FAILED_REASON,
  GPUS_IN_USE_REASON,
} from "../../cluster/workers/reasons.ts";
import {
  PROBE_DONE_MARKER,
  type ProbeOutput,
  type ProbeTarget,
  parseProbeOutput,
  probeArguments,
} from "./look-around.ts";
import { InMemoryChunkStorage } from "./memory-parts.ts";
import { PROBE_PORT } from "./neighbour.ts";
import { limitByClock, type NewTimeLimit } from "./time-limit.ts";

/** The fraction of a vCPU that test pods request, small enough to fit on a full cluster. */
export const TEST_POD_CPU_SHARE = 0.02;
/** The reason code for a pod that reports no error but is not ready in time. */
export const STILL_STARTING_REASON = "StillStarting";

const TEST_TIME_LIMIT_SECONDS = 240;
const INPUT_FILE_NAME = "probe";
/** The reason codes of a pending pod that waiting will not fix. */
const PERMANENT_FAILURE_REASONS = [
  AGENT_MISMATCH_REASON,
  GPUS_FAILED_REASON,
  GPUS_IN_USE_REASON,
  "StartError",
  "RunContainerError",
];
const AGENT_MISMATCH_FIX =
  "Set `agentImage` to the agent of the daemon's release. In a lab, give the founder and this machine the same release.";

export interface TestLeaseOptions {
  /** The isolation class to request. Default: `container`. */
  readonly isolation?: Isolation;
  /** The GPUs to request, and the machine that must provide them. */
  readonly gpus?: { readonly host: string; readonly gpus: number; readonly gpuModel: string };
  /** A command to run instead of the agent's probes. `pullSeconds` is the start timeout as long as the pod reports no error. */
  readonly program?: { readonly command: string[]; readonly memoryMiB: number; readonly pullSeconds: number };
  /** Replaces the default size of the pod. */
  readonly size?: { readonly vCpus: number; readonly storageMiB: number };
  readonly hasGateway?: boolean;
  /** The DNS lookup and the connections that the test task attempts. */
  readonly tries?: {
    readonly dns: { readonly name: string; readonly server: string };
    readonly targets: readonly ProbeTarget[];
  };
}

interface LeaseProbeOptions extends TestLeaseOptions {
  readonly image: string;
  /** How long the pod may take to start. */
  readonly startSeconds: number;
  readonly newTimeLimit?: NewTimeLimit | undefined;
  /** Looks for a lasting failure that the pod's status does not show. */
  readonly whyStuck?: (namespace: string) => Promise<string | undefined>;
}

/** A test lease, created by the same driver as real leases. Its task probes what it can reach. */
export class LeaseProbe {
  /** What the pod has found, even if it has not become ready. */
  hardware: LeaseObservation["hardware"];
  private readonly driver: ClusterDriver;
  private readonly key: LeaseRef = { taskId: bytesToHex(randomBytes(32)), index: 0 };
  private readonly options: LeaseProbeOptions;
  private readonly input = randomBytes(64 * 1024);
  private readonly parts = new InMemoryChunkStorage();
  private readonly seed = randomBytes(32);
  private readonly salt: Hex = bytesToHex(randomBytes(32));
  private readonly taskKey = new TaskKey(this.seed, this.salt);

  constructor(driver: ClusterDriver, options: LeaseProbeOptions) {
    this.driver = driver;
    this.options = options;
  }

  /** Creates the pod, and waits until it is ready for a command. */
  async start(signal: AbortSignal): Promise<void> {
    await this.driver.prepare(
      { ...this.key, envelope: envelopeOf(this.spec), host: this.options.gpus?.host },
      signal,
    );
    await this.until("ready", signal);
  }

  /** Creates the pod, runs the test task with one input file, and returns the task's findings. */
  async run(signal: AbortSignal): Promise<ProbeOutput> {
    const { driver, key } = this;
    await this.launch(signal);
    let log = "";
    const { bytes } = await driver.readLog(key, { rank: 0, offset: 0, follow: true }, signal);
    for await (const piece of bytes) {
      log += Buffer.from(piece).toString();
      const facts = parseProbeOutput(log);
      if (facts.has(PROBE_DONE_MARKER) && log.endsWith("\n")) return facts;
    }
    throw new DekuperError("CLUSTER_REFUSED", `The test pod ended before its tests: ${log.slice(-300)}`);
  }

  /** Creates the pod, runs `program` to its end, and returns the exit code. */
  async runToEnd(signal: AbortSignal): Promise<number | undefined> {
    await this.launch(signal);
    return (await this.until("ended", signal)).end?.exitCode;
  }

  /** Copies CHECKPOINT_DIR into `store`, as a snapshot does. */
  copyCheckpoint(store: ChunkStorage, maxBytes: number, signal: AbortSignal): Promise<Snapshot | undefined> {
    return this.driver.snapshot(this.key, 0, { folder: "checkpoint", maxBytes }, store, signal);
  }

  /** Returns the test pod's namespace and IP addresses. */
  async place(
    api: KubernetesApi,
    signal: AbortSignal,
  ): Promise<{ namespace: string; addresses: readonly string[] }> {
    const { namespace } = await this.until("running", signal);
    const pods = await api.list<PodJson>(`/api/v1/namespaces/${namespace}/pods`, {}, signal);
    return {
      namespace,
      addresses: pods.flatMap(({ status }) => status?.podIPs ?? []).flatMap(({ ip }) => ip ?? []),
    };
  }

  /** Stops the task and reads its output. Returns whether that equals the input, byte for byte. */
  async returnsItsInput(signal: AbortSignal): Promise<boolean> {
    const { driver, key, parts, taskKey } = this;
    await driver.stopMain(key, signal);
    await this.until("ended", signal);
    const options = { folder: "output", maxBytes: 2 ** 20 } as const;
    const snapshot = await driver.snapshot(key, 0, options, parts, signal);
    if (snapshot === undefined) return false;
    const read = (name: Hex) => parts.read(name);
    const index = await openIndex(taskKey, await openRoot(taskKey, snapshot.root, read), read);
    const [part, offset, length] = index.files.find(({ path }) => path === INPUT_FILE_NAME)?.parts[0] ?? [
      0, 0, 0,
    ];
    const plain = await taskKey.open(await read(index.parts[part] ?? "0x"));
    return this.input.equals(plain.subarray(offset, offset + length));
  }

  /** Ends the pod, so that its GPU is free. */
  release(signal: AbortSignal): Promise<void> {
    return this.driver.release(this.key, signal);
  }

  remove(signal: AbortSignal): Promise<void> {
    return this.driver.tearDown(this.key, signal);
  }

  private get spec(): TaskSpec {
    return probeSpec(this.options, this.salt, this.input.length);
  }

  private async launch(signal: AbortSignal): Promise<void> {
    const inputs = await this.sealInput();
    await this.start(signal);
    const order = {
      attempt: 1,
      spec: this.spec,
      seed: bytesToHex(this.seed),
      inputs,
      runSeconds: TEST_TIME_LIMIT_SECONDS,
    };
    await this.driver.run(this.key, order, this.parts, signal);
  }

  private async sealInput(): Promise<Hex> {
    const { input, parts } = this;
    const read = (offset: number, length: number) => input.subarray(offset, offset + length);
    const file = { path: INPUT_FILE_NAME, mode: 0o644, mtime: 0, size: input.length, read };
    const tree = await sealTree(this.taskKey, { files: [file] });
    for (const part of tree.parts) await parts.put(part.name, await part.seal());
    return tree.root;
  }

  private async until(stage: LeaseStage, signal: AbortSignal): Promise<LeaseObservation> {
    const { startSeconds, program, newTimeLimit = limitByClock, whyStuck } = this.options;
    const limit = newTimeLimit(startSeconds * 1000);
    const began = Date.now();
    for (;;) {
      const all = await this.driver.observe(signal);
      const seen = all.find(({ taskId }) => taskId === this.key.taskId);
      this.hardware = seen?.hardware ?? this.hardware;
      if (seen?.stage === stage) return seen;
      const isOver =
        seen?.stage === "gone" ||
        seen?.stage === "ended" ||
        PERMANENT_FAILURE_REASONS.includes(seen?.reason ?? "");
      const reason = seen?.reason ?? (isOver ? "" : STILL_STARTING_REASON);
      const seconds = (Date.now() - began) / 1000;
      const isLate =
        reason === STILL_STARTING_REASON && program?.pullSeconds
          ? seconds > program.pullSeconds
          : limit.isOver();
      const stuck = seen?.stage === "pending" ? await whyStuck?.(seen.namespace) : undefined;
      if (isOver || isLate || stuck)
        throw new DekuperError(
          "CLUSTER_REFUSED",
          `The test pod did not start: ${stuck ?? seen?.message ?? "it has ended"}`,
          { details: { reason, ...(reason === AGENT_MISMATCH_REASON && { fix: AGENT_MISMATCH_FIX }) } },
        );
      await sleep(seconds < 30 ? 200 : 2_000, undefined, { signal });
    }
  }
}

function probeSpec(options: LeaseProbeOptions, salt: Hex, inputBytes: number): TaskSpec {
  const { image, isolation = "container", hasGateway, program } = options;
  const { dns, targets = [] } = options.tries ?? {};
  const { gpus = 0, gpuModel = "" } = options.gpus ?? {};
  const [memoryMiB, storageMiB] = program ? [program.memoryMiB, 256] : [64, 16];
  const { status, users, limits, inotifyWatches, inotifyInstances, oomGroup, token, connect, resolve } =
    probeArguments;
  const itself = connect({ host: "127.0.0.1", port: PROBE_PORT });
  const copy = `copy=${taskPaths.input}/${INPUT_FILE_NAME}:${taskPaths.output}/${INPUT_FILE_NAME}`;
  const attempts = [
    `listen=${PROBE_PORT}`,
    itself,
    copy,
    status,
    users,
    limits,
    inotifyWatches,
    inotifyInstances,
    oomGroup,
    token,
    ...(dns ? [resolve(dns)] : []),
  ];
  return {
    version: 1,
    salt,
    name: "probe",
    image,
    command: program?.command ?? ["/internet", "probe", ...attempts, ...new Set(targets.map(connect))],
    env: {},
    ...(hasGateway && { network: ["example.invalid"] }),
    resources: { gpus, gpuModel, vCpus: 1, memoryMiB, storageMiB, shmMiB: 0, isolation, ...options.size },
    workers: 1,
    duration: TEST_TIME_LIMIT_SECONDS,
    grace: 5,
    idle: 0,
    inputBytes,
    output: { maxBytes: 2 ** 20 },
  };
}
