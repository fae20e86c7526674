import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { glob, readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after } from "node:test";
import { fileURLToPath } from "node:url";
import { clusterStatus, defaultCacheDir, type RunningCluster, startCluster } from "@dekuper/kubernetes";
import { CoreV1Api, KubeConfig } from "@kubernetes/client-node";
import { kubectl as runKubectl } from "../../../packages/kubernetes/test/integration/cluster-fixture.ts";
import { KubernetesApi } from "../../src/cluster/api/kubernetes-api.ts";
import { clusterOptions } from "./cluster-options.ts";

/** GPUs that the node says it has. */
export const simulatedGpus = { count: 2, product: "NVIDIA-H100-80GB-HBM3", memoryMiB: 81_559 } as const;

const RBAC = new URL("../../../deploy/rbac.yaml", import.meta.url);
const JANITOR = fileURLToPath(new URL("./janitor-main.ts", import.meta.url));

// All files of the suite run in one process, and so share this cluster.
const stateDir = mkdtempSync(join(tmpdir(), "dkp-driver-"));
const janitor = spawn(process.execPath, [JANITOR, stateDir], {
  detached: true,
  stdio: ["pipe", "ignore", "inherit"],
});
const cleaned = once(janitor, "exit");
after(async () => {
  janitor.stdin.end();
  await cleaned;
});
const running = await startCluster({
  name: "driver",
  stateDir,
  cacheDir: defaultCacheDir(),
  gpus: simulatedGpus,
  ...clusterOptions,
});
const admin = new KubeConfig();
admin.loadFromFile(running.kubeconfigPath);
await kubectl(["create", "namespace", "dekuper-system"]);
await kubectl(["apply", "--validate=false", "-f", "-"], await readFile(RBAC, "utf8"));

/** A kubeconfig of the account in deploy/rbac.yaml, so that the driver has no other rights in these tests. */
export const oracleAccount = await kubeconfigOf("dekuper-system", "dekuper-oracle");

/** The administrator's client, which is faster than kubectl. */
export const core = admin.makeApiClient(CoreV1Api);

/** The administrator's client for any path. */
export const api = new KubernetesApi(admin, 180_000);

/** Writes a kubeconfig for a service account. */
export async function kubeconfigOf(namespace: string, account: string): Promise<string> {
  const token = await kubectl(["create", "token", "-n", namespace, account]);
  const { server, caData } = admin.getCurrentCluster() ?? {};
  return writeKubeconfig(account, { server, "certificate-authority-data": caData }, token.trim());
}

/** The administrator's view of the cluster: what a test sees past the driver. */
export function cluster(): RunningCluster {
  return running;
}

/** An image of the cluster by digest. `agent` holds one program and nothing else. */
export function imageOf(wanted: "agent" | "busybox" | "torch"): string {
  const image = cluster().images.find(({ name }) => name === wanted);
  if (image === undefined) throw new Error(`the cluster has no image ${wanted}`);
  return image.reference;
}

export function kubectl(args: readonly string[], input?: string): Promise<string> {
  return runKubectl(cluster(), args, input);
}

/** Reads an object of the API, such as `/api/v1/namespaces/default`. */
export function see<T>(path: string): Promise<T> {
  return api.get<T>(path, AbortSignal.timeout(180_000));
}

/** Writes a kubeconfig (JSON is YAML) into the cluster's folder. */
export function writeKubeconfig(name: string, entry: object, token: string): string {
  const path = join(cluster().stateDir, `${name}.kubeconfig`);
  const config = {
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: "test", cluster: entry }],
    users: [{ name: "test", user: { token } }],
    contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    "current-context": "test",
  };
  writeFileSync(path, JSON.stringify(config), { mode: 0o600 });
  return path;
}

/** The processes of a pod, as the machine numbers them. */
export async function processesOf(podUid = ""): Promise<number[]> {
  const pids: number[] = [];
  for await (const file of glob(`/sys/fs/cgroup/{,pids/}dekuper-*/kubepods/*/pod${podUid}/*/cgroup.procs`))
    pids.push(...(await readFile(file, "utf8")).split("\n").filter(Boolean).map(Number));
  return pids;
}

/** The process of a part of the cluster. An API server that is stopped by SIGSTOP is away without a connection error. */
export async function pidOf(component: "kube-apiserver" | "kubelet"): Promise<number> {
  const { components } = await clusterStatus(cluster().stateDir);
  const pid = components.find(({ name }) => name === component)?.pid;
  if (pid === undefined) throw new Error(`the cluster has no ${component}`);
  return pid;
}
