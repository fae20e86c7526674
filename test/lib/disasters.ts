import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { clusterStatus, stopCluster } from "@dekuper/kubernetes";
import { CoreV1Api, KubeConfig } from "@kubernetes/client-node";
import { runCommand } from "../../devnet/kubernetes/src/machine/command.ts";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { podPids } from "./pod-pids.ts";
import { until } from "./until.ts";

/** Ends the processes of a pod whose command line matches: its words, with a zero behind each. */
export async function killInPod(podUid: string, words: RegExp): Promise<void> {
  let killed = 0;
  for (const pid of await podPids("dekuper-*", podUid)) {
    const command = await readFile(`/proc/${pid}/cmdline`, "utf8").catch(() => "");
    if (words.test(command)) killed += Number(process.kill(pid, "SIGKILL"));
  }
  if (killed === 0) throw new Error(`pod ${podUid} has no process like ${words}`);
}

/** Ends the process that connects a provider's workers to other providers, by kill -9. The daemon starts it again. */
export async function killDoor(daemonPid: number): Promise<void> {
  const children = await readFile(`/proc/${daemonPid}/task/${daemonPid}/children`, "utf8");
  for (const pid of children.split(" ").filter(Boolean))
    if (/\0door\0/.test(await readFile(`/proc/${pid}/cmdline`, "utf8"))) {
      process.kill(Number(pid), "SIGKILL");
      return;
    }
  throw new Error(`the daemon ${daemonPid} has no door`);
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

function coreOf(kubeconfig: string): CoreV1Api {
  const config = new KubeConfig();
  config.loadFromFile(kubeconfig);
  return config.makeApiClient(CoreV1Api);
}

async function nodeOf(core: CoreV1Api): Promise<string> {
  return (await core.listNode()).items[0]?.metadata?.name ?? "";
}

/** Opens a provider's machine for new pods, or closes it. Those that run stay. Returns when the scheduler knows. */
export async function setRoom({ kubeconfig }: LocalProvider, hasRoom: boolean): Promise<void> {
  const core = coreOf(kubeconfig);
  const unschedulable = [{ op: "add", path: "/spec/unschedulable", value: !hasRoom }];
  await core.patchNode({ name: await nodeOf(core), body: unschedulable });
  while ((await findsRoom(core)) !== hasRoom);
}

/** Tells whether the scheduler finds a machine for a pod that needs nothing. */
async function findsRoom(core: CoreV1Api): Promise<boolean> {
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

/** Kills a provider's cluster with all its pods, like a power failure. End its daemon first. */
export async function loseCluster({ clusterDir = "" }: LocalProvider): Promise<void> {
  await stopCluster(clusterDir);
}
