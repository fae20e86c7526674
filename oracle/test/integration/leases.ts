import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { text } from "node:stream/consumers";
import { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  type Digest,
  envelopeOf,
  type LeaseRef,
  type RegistryLogin,
  type Resources,
  TaskKey,
  type TaskSpec,
} from "@dekuper/protocol";
import { bytesToHex, type Hex } from "viem";
import { execText } from "../../src/cluster/api/exec.ts";
import type {
  ClusterDriver,
  LeaseObservation,
  LeasePodsRequest,
  LeaseStage,
  Snapshot,
  StartAttemptRequest,
} from "../../src/cluster/driver.ts";
import { createKubernetesDriver, type KubernetesDriverOptions } from "../../src/cluster/kubernetes-driver.ts";
import { POD_GROUP_API } from "../../src/cluster/objects/job.ts";
import { namespaceOf } from "../../src/cluster/objects/names.ts";
import { InMemoryChunkStorage } from "../../src/monitoring/doctor/memory-parts.ts";
import { aTaskSpec } from "../task-spec.ts";
import { openTree, storeTree } from "../trees.ts";
import { clusterOptions } from "./cluster-options.ts";
import { api, imageOf, oracleAccount } from "./embedded-cluster.ts";

const PATIENCE_MS = 180_000;

/** A driver sees, and connects to, only the pods of its own node. `await using` stops it. */
export type TestDriver = ClusterDriver & AsyncDisposable & { readonly node: Hex };

const drivers: ClusterDriver[] = [];
after(() => Promise.all(drivers.map((driver) => driver.stop())));

/** Starts a driver, of a new node unless it is given one. It is stopped when the run ends, at the latest. */
export async function openDriver(
  options: Partial<KubernetesDriverOptions> = {},
  create = createKubernetesDriver,
): Promise<TestDriver> {
  const { node = bytesToHex(randomBytes(20)) } = options;
  const driver = create({
    kubeconfig: oracleAccount,
    agentImage: imageOf("agent"),
    // The tests' pods share two cores: limits stay, requests shrink.
    cpuRequestShare: 0.02,
    callSeconds: PATIENCE_MS / 1000,
    policyGate: "off", // a canary for each of these drivers would double the pods
    ...options,
    node,
  });
  drivers.push(driver);
  await driver.start(soon());
  return Object.assign(driver, { node, [Symbol.asyncDispose]: () => driver.stop() });
}

/** No machine has this GPU: the pod stays where the scheduler left it, and costs nothing. */
export const unschedulable = { gpus: 1, gpuModel: "none" } as const;

/** What a test wants of a lease. Everything else is small. */
export interface LeaseWish {
  readonly command?: readonly string[];
  readonly image?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly resources?: Partial<Resources>;
  readonly workers?: number;
  /** Contents of /input by path. */
  readonly files?: ReadonlyMap<string, Uint8Array>;
  /** What the task may reach on the Internet. */
  readonly network?: string[];
  /** For a private image. */
  readonly login?: RegistryLogin;
  readonly runSeconds?: number;
  readonly grace?: number;
}

/** A new lease: its key and envelope, and what runs in its pods. `await using` dismisses it. */
export interface TestLease extends LeasePodsRequest, AsyncDisposable {
  readonly run: StartAttemptRequest;
  readonly parts: InMemoryChunkStorage;
  readonly taskKey: TaskKey;
  /** Bytes in each worker's log before this attempt. */
  readonly logFrom: readonly number[];
}

export async function aLease(request: LeaseWish = {}): Promise<TestLease> {
  const seed = randomBytes(32);
  const taskKey = new TaskKey(seed, bytesToHex(randomBytes(32)));
  const parts = new InMemoryChunkStorage();
  const change: Partial<TaskSpec> = {
    salt: taskKey.salt,
    image: request.image ?? imageOf("busybox"),
    command: [...(request.command ?? sh("sleep 600"))],
    env: { ...request.env },
    workers: request.workers ?? 1,
    duration: 600,
    grace: request.grace ?? 5,
    ...(request.network === undefined ? {} : { network: request.network }),
    ...(request.login === undefined ? {} : { login: request.login }),
    inputBytes: request.files === undefined ? 0 : 1,
  };
  const small = { vCpus: 1, memoryMiB: 64, storageMiB: 64, isolation: "user-namespace" } as const;
  const spec = aTaskSpec(change, { ...small, ...request.resources });
  return {
    taskId: bytesToHex(randomBytes(32)),
    index: 0,
    envelope: envelopeOf(spec),
    login: spec.login,
    run: {
      ...{ attempt: 1, spec, seed: bytesToHex(seed), runSeconds: request.runSeconds ?? 600 },
      inputs: request.files && (await storeTree(taskKey, request.files, parts)).root,
    },
    parts,
    taskKey,
    logFrom: [],
    [Symbol.asyncDispose](this: TestLease) {
      return dismiss(this);
    },
  };
}

/** A shell script as a task's command, in the image that has a shell. */
export function sh(script: string): string[] {
  return ["sh", "-c", script];
}

/** Makes a lease's pods and waits until they are ready for the command. */
export async function prepare(driver: ClusterDriver, lease: TestLease): Promise<LeaseObservation> {
  await driver.prepare(lease, soon());
  return untilStage(driver, lease, "ready");
}

/** Starts a lease's commands. For the first attempt, it makes the pods. Returns how it was before the start. */
export async function start(driver: ClusterDriver, lease: TestLease): Promise<LeaseObservation> {
  const before =
    lease.run.attempt === 1
      ? await prepare(driver, lease)
      : await until(driver, lease, "it is there", Boolean);
  await driver.run(lease, lease.run, lease.parts, soon());
  return before;
}

/** Runs a lease until its commands have ended. */
export async function runToEnd(driver: ClusterDriver, lease: TestLease): Promise<LeaseObservation> {
  await start(driver, lease);
  return untilStage(driver, lease, "ended");
}

/** Waits for a stage. Commands of earlier attempts do not count. */
export function untilStage(
  driver: ClusterDriver,
  lease: TestLease,
  stage: LeaseStage,
): Promise<LeaseObservation> {
  const attempt = stage === "running" || stage === "ended" ? lease.run.attempt : 0;
  return until(driver, lease, `it is ${stage}`, (seen) => seen?.stage === stage && seen.attempt >= attempt);
}

/** Looks at a lease until it is as it should be: like the daemon, after hints and at regular intervals. */
export async function until(
  driver: ClusterDriver,
  lease: LeaseRef,
  what: string,
  holds: (seen: LeaseObservation | undefined) => boolean,
): Promise<LeaseObservation> {
  const end = Date.now() + PATIENCE_MS;
  let hinted = Promise.withResolvers<void>();
  const off = driver.onHint(() => hinted.resolve());
  try {
    for (;;) {
      hinted = Promise.withResolvers();
      const seen = await look(driver, lease);
      if (holds(seen)) return seen as LeaseObservation;
      assert.ok(Date.now() < end, `it has not come to this: ${what}; it is ${JSON.stringify(seen)}`);
      await sleep(250);
      await Promise.race([hinted.promise, sleep(1_500)]);
    }
  } finally {
    off();
  }
}

export async function look(driver: ClusterDriver, lease: LeaseRef): Promise<LeaseObservation | undefined> {
  return (await driver.observe(soon())).find(({ taskId }) => taskId === lease.taskId);
}

/** Runs a script in a worker's task container, past the driver. */
export async function inPod(
  driver: ClusterDriver,
  lease: LeaseRef,
  script: string,
  rank = 0,
): Promise<string> {
  const pod = (await look(driver, lease))?.workers[rank]?.podName ?? "";
  return execText(api, { namespace: namespaceOf(lease), pod, container: "main" }, sh(script), soon());
}

/** Deletes a lease's pods without waiting. Its namespace stays, because emptying one takes hundreds of requests. */
export async function dismiss(lease: LeaseRef): Promise<void> {
  const namespace = namespaceOf(lease);
  await api.delete(`/apis/batch/v1/namespaces/${namespace}/jobs`, undefined, soon());
  await api.delete(`/api/v1/namespaces/${namespace}/pods`, undefined, soon(), 1);
}

/** The kinds of the objects that a driver has made in a lease's namespace. */
export async function kindsOf(lease: LeaseRef): Promise<string[]> {
  const collections = {
    Job: "/apis/batch/v1/jobs",
    NetworkPolicy: "/apis/networking.k8s.io/v1/networkpolicies",
    ...(clusterOptions.gang && { PodGroup: `/apis/${POD_GROUP_API}/podgroups` }),
    Secret: "/api/v1/secrets",
    ServiceAccount: "/api/v1/serviceaccounts",
  };
  const query = {
    labelSelector: "dekuper.io/node",
    fieldSelector: `metadata.namespace=${namespaceOf(lease)}`,
  };
  const kinds = Object.entries(collections).map(async ([kind, path]) =>
    (await api.list(path, query, soon())).map(() => kind),
  );
  return (await Promise.all(kinds)).flat();
}

/** A worker's log, from the beginning of the lease's attempt. */
export async function logOf(driver: ClusterDriver, lease: TestLease, rank = 0): Promise<string> {
  const { bytes } = await driver.readLog(
    lease,
    { rank, offset: lease.logFrom[rank] ?? 0, follow: false },
    soon(),
  );
  return text(bytes);
}

/** Waits until a worker's command has written this to its log. */
export async function untilLogged(
  driver: ClusterDriver,
  lease: TestLease,
  words: string,
  rank = 0,
): Promise<void> {
  const { bytes } = await driver.readLog(
    lease,
    { rank, offset: lease.logFrom[rank] ?? 0, follow: true },
    soon(),
  );
  let log = "";
  for await (const piece of bytes) {
    log += Buffer.from(piece).toString();
    if (log.includes(words)) return;
  }
  assert.fail(`the command has ended without "${words}":\n${log}`);
}

/** What a folder of a worker holds: files by path, and the tree's index. */
export async function folderOf(
  driver: ClusterDriver,
  lease: TestLease,
  folder: "output" | "checkpoint" = "output",
  { rank = 0, maxBytes = 2 ** 30, have = [] as readonly Digest[] } = {},
): Promise<Awaited<ReturnType<typeof openTree>> & { readonly snapshot: Snapshot }> {
  const snapshot = await driver.snapshot(lease, rank, { folder, maxBytes, have }, lease.parts, soon());
  if (snapshot === undefined) throw new Error(`/${folder} is empty, or changed while it was read`);
  const tree = await openTree(lease.taskKey, snapshot.root, (name) => lease.parts.read(name));
  return { ...tree, snapshot };
}

/** The longest that a call of the driver may take in a test. */
export function soon(): AbortSignal {
  return AbortSignal.timeout(PATIENCE_MS);
}
