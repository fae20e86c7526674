import assert from "node:assert/strict";
import { join } from "node:path";
import { defaultCacheDir, ensureBinaries, printProgress, type RunningCluster } from "../../src/index.ts";
import { runCommand } from "../../src/machine/command.ts";
import { eventually, LIMIT_SECONDS } from "../processes.ts";
import { sweepKilledTests } from "./test-folder.ts";

await sweepKilledTests();

export const cacheDir: string = defaultCacheDir();
export const binDir: string = await ensureBinaries({ cacheDir, onProgress: printProgress() });

/** Runs kubectl as the cluster's administrator and returns what it printed. */
export function kubectl(cluster: RunningCluster, args: readonly string[], input?: string): Promise<string> {
  return runCommand(join(binDir, "kubectl"), ["--kubeconfig", cluster.kubeconfigPath, ...args], { input });
}

export async function getJson<T>(cluster: RunningCluster, ...args: string[]): Promise<T> {
  return JSON.parse(await kubectl(cluster, ["get", ...args, "-o", "json"])) as T;
}

export async function apply(cluster: RunningCluster, ...objects: unknown[]): Promise<void> {
  const list = { apiVersion: "v1", kind: "List", items: objects };
  await kubectl(cluster, ["apply", "-f", "-"], JSON.stringify(list));
}

/** Runs a shell script in a pod. */
export async function execute(
  cluster: RunningCluster,
  namespace: string,
  pod: string,
  script: string,
): Promise<string> {
  return kubectl(cluster, ["exec", "-n", namespace, pod, "--", "sh", "-c", script]);
}

export interface PodStatus {
  metadata: { namespace: string; name: string; uid: string };
  status: {
    phase: string;
    podIP?: string;
    containerStatuses?: { restartCount: number }[];
  };
}

export interface NodeStatus {
  metadata: { name: string; labels: Record<string, string> };
  status: { allocatable: Record<string, string>; conditions: { type: string; status: string }[] };
}

export function getNode(cluster: RunningCluster): Promise<NodeStatus> {
  return getJson<NodeStatus>(cluster, "node", cluster.name);
}

export function getPod(cluster: RunningCluster, namespace: string, name: string): Promise<PodStatus> {
  return getJson<PodStatus>(cluster, "pod", "-n", namespace, name);
}

export async function waitForPods(cluster: RunningCluster, namespace: string): Promise<void> {
  const args = [
    "wait",
    "-n",
    namespace,
    "pod",
    "--all",
    "--for=condition=Ready",
    `--timeout=${LIMIT_SECONDS}s`,
  ];
  await kubectl(cluster, args);
}

/** A namespace with the account of its pods. Kubernetes adds the account `default` only after a while. */
export const namespaceObjects = (name: string): unknown[] => [
  {
    apiVersion: "v1",
    kind: "Namespace",
    metadata: { name, labels: { "pod-security.kubernetes.io/enforce": "restricted" } },
  },
  { apiVersion: "v1", kind: "ServiceAccount", metadata: { name: "run", namespace: name } },
];

export interface PodOptions {
  namespace: string;
  name: string;
  /** For busybox's shell. */
  script: string;
  /** Default: none. */
  gpus?: number;
}

/** A pod as the oracle makes them: restricted, in a user namespace of its own, without an account's token. */
export function podObject({ namespace, name, script, gpus }: PodOptions): unknown {
  const devices = gpus ? { "nvidia.com/gpu": `${gpus}` } : {};
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name, namespace, labels: { app: namespace } },
    spec: {
      hostname: name,
      subdomain: "members",
      hostUsers: false,
      tolerations: [{ key: "nvidia.com/gpu", operator: "Exists" }],
      serviceAccountName: "run",
      automountServiceAccountToken: false,
      restartPolicy: "Never",
      terminationGracePeriodSeconds: 1,
      securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: "RuntimeDefault" } },
      volumes: [{ name: "tmp", emptyDir: {} }],
      containers: [
        {
          name: "main",
          image: "localhost/busybox:1",
          command: ["sh", "-c", script],
          volumeMounts: [{ name: "tmp", mountPath: "/tmp" }],
          securityContext: {
            allowPrivilegeEscalation: false,
            capabilities: { drop: ["ALL"] },
            readOnlyRootFilesystem: true,
          },
          resources: {
            requests: { cpu: "10m", memory: "16Mi", ...devices },
            limits: { cpu: "500m", memory: "64Mi", ...devices },
          },
        },
      ],
    },
  };
}

/** A Service without an address of its own: its name resolves to its pods. */
export const headlessService = (namespace: string): unknown => ({
  apiVersion: "v1",
  kind: "Service",
  metadata: { name: "members", namespace },
  spec: { clusterIP: "None", publishNotReadyAddresses: true, selector: { app: namespace } },
});

/** A script that prints 1, 2, 3 and so on. */
export const COUNT = "n=0; while true; do n=$((n + 1)); echo $n; sleep 0.5; done";

/** Checks that a pod with `COUNT` is still the same, counts on, and has printed every number once. */
export async function assertCountsOn(cluster: RunningCluster, before: PodStatus): Promise<void> {
  const { namespace, name, uid } = before.metadata;
  const { metadata, status } = await getPod(cluster, namespace, name);
  assert.equal(metadata.uid, uid);
  assert.equal(status.phase, "Running");
  assert.equal(status.containerStatuses?.[0]?.restartCount, 0);
  const logged = async () => (await kubectl(cluster, ["logs", "-n", namespace, name])).trim().split("\n");
  const { length } = await logged();
  await eventually(`${name} counts on`, async () => (await logged()).length > length);
  for (const [index, line] of (await logged()).entries()) assert.equal(Number(line), index + 1);
}
