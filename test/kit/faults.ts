/** Every fault that tests cause in a local market. */

import assert from "node:assert/strict";
import { glob, readFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { clusterStatus } from "@dekuper/kubernetes";
import { signalProcess } from "@dekuper/protocol/host";
import type { CoreV1Api } from "@kubernetes/client-node";
import type { DetachedProcess } from "../../cli/src/base/processes.ts";
import { isAlive } from "../../cli/src/base/processes.ts";
import { rpc } from "../../devnet/market/src/chain.ts";
import { stopLocalCluster } from "../../devnet/market/src/clusters.ts";
import { coreOf } from "../../devnet/market/src/core-api.ts";
import { podOf } from "../../devnet/market/src/demo/pod.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { locateWorker, type Run, totalWorkersOf } from "../../packages/client/src/model/run.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import type { Consumer } from "./consumer.ts";
import { runHere } from "./in-process.ts";
import type { Env } from "./program.ts";
import { until } from "./until.ts";

type Market = Pick<Consumer, "state">;

/** Returns the process of the chain, or of a provider's daemon. */
export function processOf({ state }: Market, owner: LocalProvider | "chain"): DetachedProcess {
  const name = owner === "chain" ? owner : `${owner.name} daemon`;
  return state.require().processes.findLast((one) => one.name === name) ?? assert.fail(`No ${name} runs.`);
}

/** Ends a provider's daemon. Its pods keep running. */
export async function killDaemon(
  market: Market,
  provider: LocalProvider,
  signal: NodeJS.Signals = "SIGKILL",
): Promise<void> {
  const { identity } = processOf(market, provider);
  signalProcess(identity.pid, signal);
  await until(`the end of the daemon of ${provider.name}`, () => !isAlive(identity));
}

/** Kills a provider's daemon, and starts it again with these variables. */
export async function restartDaemon(market: Market, provider: LocalProvider, env: Env = {}): Promise<void> {
  await killDaemon(market, provider);
  await startDaemon(market.state, provider, { env });
}

/** Kills a provider's daemon, its cluster and all its pods for good, like a power failure. */
export async function loseProvider(
  market: Market,
  provider: LocalProvider,
  signal: NodeJS.Signals = "SIGKILL",
): Promise<void> {
  signalProcess(processOf(market, provider).identity.pid, signal);
  await stopLocalCluster(provider.clusterDir ?? assert.fail(`${provider.name} has no local cluster.`));
}

/** Suspends the chain or a daemon until the result is disposed. Its connections stay open, and nothing answers. */
export function freeze(market: Market, owner: LocalProvider | "chain"): Disposable {
  const { pid } = processOf(market, owner).identity;
  signalProcess(pid, "SIGSTOP");
  return { [Symbol.dispose]: () => void signalProcess(pid, "SIGCONT") };
}

/** Lets a provider give notice to its runs, and take no orders until the result is disposed. */
export async function drain({ nodeDir, statusUrl }: LocalProvider, by = "20m"): Promise<AsyncDisposable> {
  const asOwner = async (...args: string[]): Promise<void> => {
    const line = ["node", ...args, "--config", join(nodeDir, "node.yaml"), "--json"];
    const { code, stdout, stderr } = await runHere(line, { stateDir: scratchFolder() });
    assert.equal(code, 0, stdout + stderr);
  };
  await asOwner("drain", "--by", by);
  await until(
    "the daemon's drain",
    async () => ((await (await fetch(`${statusUrl}/status`)).json()) as { drain?: object }).drain,
  );
  return { [Symbol.asyncDispose]: () => asOwner("resume") };
}

/** Moves the chain's clock forward. */
export async function passTime({ state }: Market, seconds: number): Promise<void> {
  await rpc(state.require().network.rpcUrls[0] ?? "", "evm_increaseTime", [seconds]);
}

/** Deletes a worker's pod without notifying it, like a failing machine. */
export const killWorker = (market: Consumer, run: Run, rank: number): Promise<void> =>
  evictWorker(market, run, rank, 0);

/** Deletes a worker's pod with notice, like a preemption or `kubectl drain`. */
export async function evictWorker(
  market: Consumer,
  run: Run,
  rank: number,
  gracePeriodSeconds = 3_600,
): Promise<void> {
  const place = locateWorker(run, rank, totalWorkersOf(run));
  const { kubeconfig } = market.providerOf(run, Math.floor(rank / (totalWorkersOf(run) / run.leases.length)));
  const { namespace, podName: name } = await podOf(kubeconfig, place.taskId, place.rank);
  await coreOf(kubeconfig).deleteNamespacedPod({ namespace, name, gracePeriodSeconds });
}

/** Lists the processes in real pods. Both arguments are glob patterns: of a cluster's cgroup, and of a pod's UID. */
export async function podPids(cgroup: string, podUid = "*"): Promise<number[]> {
  const pids: number[] = [];
  for await (const file of glob(`/sys/fs/cgroup/{,pids/}${cgroup}/kubepods/*/pod${podUid}/*/cgroup.procs`))
    pids.push(...(await readFile(file, "utf8")).split("\n").filter(Boolean).map(Number));
  return pids;
}

/** Ends the processes of a real pod whose command line matches: its words, with a zero behind each. */
export async function killInPod(podUid: string, words: RegExp): Promise<void> {
  let killed = 0;
  for (const pid of await podPids("dekuper-*", podUid)) {
    const command = await readFile(`/proc/${pid}/cmdline`, "utf8").catch(() => "");
    if (words.test(command)) killed += Number(process.kill(pid, "SIGKILL"));
  }
  if (killed === 0) throw new Error(`pod ${podUid} has no process like ${words}`);
}

/** Ends the process that connects a provider's workers to other providers, by kill -9. The daemon starts it again. */
export async function killMeshRelay(market: Market, provider: LocalProvider): Promise<void> {
  const daemonPid = processOf(market, provider).identity.pid;
  const children = await readFile(`/proc/${daemonPid}/task/${daemonPid}/children`, "utf8");
  for (const pid of children.split(" ").filter(Boolean))
    if (/\0door\0/.test(await readFile(`/proc/${pid}/cmdline`, "utf8"))) {
      process.kill(Number(pid), "SIGKILL");
      return;
    }
  throw new Error(`the daemon ${daemonPid} has no mesh relay`);
}

/**
 * Blocks all packets to and from these ports on loopback (`127.0.0.1:4004`), until it is disposed or for ten minutes. A sender
 * notices `drop` only by its time limit, and `reject` at once.
 */
export async function blockPorts(
  endpoints: readonly string[],
  how: "drop" | "reject",
): Promise<AsyncDisposable> {
  const table = `table ip dekuper-partition-${process.pid}`;
  const verdict = how === "drop" ? "drop" : "reject with tcp reset";
  const nft = async (input: string) => void (await runCommand("nft", ["-f", "-"], { input }));
  await nft(`${table} {
    set ports { type inet_service; timeout 10m; elements = { ${endpoints.map((one) => one.split(":")[1])} }; }
    chain input {
      type filter hook input priority 0
      ${how === "reject" ? "tcp flags & rst == rst accept" : ""}
      iif lo tcp dport @ports ${verdict}
      iif lo tcp sport @ports ${verdict}
    }
  }`);
  return { [Symbol.asyncDispose]: () => nft(`delete ${table}`) };
}

/** Ends a part of a provider's cluster by kill -9. Returns when the cluster has started it again, and it answers. */
export async function killComponent(
  { clusterDir = "", kubeconfig }: LocalProvider,
  name: "kubelet" | "kube-apiserver",
): Promise<void> {
  const core = coreOf(kubeconfig);
  const node = await nodeOf(core);
  const pidOf = async () =>
    (await clusterStatus(clusterDir)).components.find((one) => one.name === name)?.pid;
  const pid = await pidOf();
  if (pid === undefined) throw new Error(`the cluster has no ${name}`);
  process.kill(pid, "SIGKILL");
  await until(`another ${name}`, async () => ((await pidOf()) ?? pid) !== pid);
  // This question passes both the API server and the kubelet.
  await until(`an answer of ${name}`, () =>
    core.connectGetNodeProxyWithPath({ name: node, path: "healthz" }).catch(() => undefined),
  );
}

async function nodeOf(core: CoreV1Api): Promise<string> {
  return (await core.listNode()).items[0]?.metadata?.name ?? "";
}

/** Opens a provider's machine for new pods, or closes it. Those that run stay. Returns when the scheduler knows. */
export async function setSchedulable({ kubeconfig }: LocalProvider, isSchedulable: boolean): Promise<void> {
  const core = coreOf(kubeconfig);
  const unschedulable = [{ op: "add", path: "/spec/unschedulable", value: !isSchedulable }];
  await core.patchNode({ name: await nodeOf(core), body: unschedulable });
  while ((await canSchedule(core)) !== isSchedulable);
}

/** Tells whether the scheduler finds a machine for a pod that needs nothing. */
async function canSchedule(core: CoreV1Api): Promise<boolean> {
  const at = { namespace: "default", name: "room" };
  const containers = [{ name: "main", image: "localhost/pause:1" }];
  const spec = { containers, tolerations: [{ key: "nvidia.com/gpu", operator: "Exists" }] };
  await core.createNamespacedPod({ ...at, body: { metadata: { name: at.name }, spec } });
  try {
    for (;;) {
      const { status } = await core.readNamespacedPod(at);
      const scheduled = status?.conditions?.find(({ type }) => type === "PodScheduled");
      if (scheduled !== undefined) return scheduled.status === "True";
      await sleep(20);
    }
  } finally {
    await core.deleteNamespacedPod({ ...at, gracePeriodSeconds: 0 });
  }
}
