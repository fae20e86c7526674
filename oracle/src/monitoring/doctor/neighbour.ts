import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { DekuperError } from "@dekuper/protocol";
import type { V1Namespace, V1OwnerReference, V1Pod } from "@kubernetes/client-node";
import type { Address } from "viem";
import { applyAgentPullSecret } from "../../cluster/agent-login.ts";
import { isConflict } from "../../cluster/api/api-errors.ts";
import { execText } from "../../cluster/api/exec.ts";
import type { KubernetesApi, PodJson } from "../../cluster/api/kubernetes-api.ts";
import {
  guestAnnotations,
  type MachineSelection,
  podSchedulingFields,
} from "../../cluster/objects/for-sale.ts";
import { type AgentImage, pullSecretsOf } from "../../cluster/objects/login.ts";
import { labels, MANAGED_BY } from "../../cluster/objects/names.ts";
import { restrictedSecurityContext } from "../../cluster/objects/pod.ts";
import { type ProbeOutput, parseProbeOutput, probeArguments } from "./look-around.ts";
import { limitByClock, type NewTimeLimit } from "./time-limit.ts";

/** The port on which test pods listen. */
export const PROBE_PORT = 18_080;

/**
 * A listener pod and a client pod in a namespace without network policies. The client first connects to the listener to
 * show that the pod network works, and then tries to reach the task's pod.
 */
export class NeighbourPods {
  readonly namespace = `dkp-probe-${randomBytes(4).toString("hex")}`;
  private readonly api: KubernetesApi;
  private readonly options: {
    readonly node: Address;
    readonly owners?: V1OwnerReference[];
    readonly sale: MachineSelection & AgentImage;
    readonly startSeconds: number;
    readonly newTimeLimit?: NewTimeLimit | undefined;
  };

  constructor(api: KubernetesApi, options: NeighbourPods["options"]) {
    this.api = api;
    this.options = options;
  }

  /** Creates both pods and waits until they run. Returns the IP addresses of the listener and of both pods' machines. */
  async start(
    signal: AbortSignal,
  ): Promise<{ readonly listener: readonly string[]; readonly hosts: readonly string[] }> {
    await this.api.create(this.renderNamespace(), signal);
    // Pods are refused without this account, and a busy cluster takes a while to add it.
    const metadata = { name: "default", namespace: this.namespace };
    await this.api.create({ apiVersion: "v1", kind: "ServiceAccount", metadata }, signal).catch((error) => {
      if (!isConflict(error)) throw error;
    });
    await applyAgentPullSecret(this.api, this.namespace, this.options.sale, signal);
    await this.api.create(this.renderPod("listener"), signal);
    await this.api.create(this.renderPod("client"), signal);
    const { startSeconds, newTimeLimit = limitByClock } = this.options;
    const limit = newTimeLimit(startSeconds * 1000);
    for (;;) {
      const path = `/api/v1/namespaces/${this.namespace}/pods`;
      const pods = await this.api.list<PodJson>(path, {}, signal);
      const running = pods.filter(({ status }) => status?.phase === "Running" && status.podIP !== undefined);
      const listener = running.find(({ metadata }) => metadata?.name === "listener");
      if (running.length === 2 && listener !== undefined)
        return {
          listener: (listener.status?.podIPs ?? []).flatMap(({ ip }) => ip ?? []),
          hosts: running.flatMap(({ status }) => status?.hostIP ?? []),
        };
      if (limit.isOver())
        throw new DekuperError("CLUSTER_REFUSED", `The test pods do not start: ${whyPodsNotRunning(pods)}.`, {
          details: {
            fix: "Check that the cluster can pull the agent image and has room for a small pod. A private image needs `pullSecretFile`, or the chart's `pullSecret`.",
          },
        });
      await sleep(200, undefined, { signal });
    }
  }

  /** Runs probes in the client pod. */
  async run(words: readonly string[], signal: AbortSignal): Promise<ProbeOutput> {
    const target = { namespace: this.namespace, pod: "client", container: "main" };
    return parseProbeOutput(await execText(this.api, target, ["/internet", "probe", ...words], signal));
  }

  /** Tells whether the client pod can connect to an address. */
  async reaches(address: string, signal: AbortSignal): Promise<boolean> {
    const connect = probeArguments.connect({ host: address, port: PROBE_PORT });
    return (await this.run([connect], signal)).has(connect);
  }

  private renderNamespace(): V1Namespace {
    return {
      apiVersion: "v1",
      kind: "Namespace",
      metadata: {
        name: this.namespace,
        ownerReferences: this.options.owners ?? [],
        labels: {
          [labels.managedBy]: MANAGED_BY,
          [labels.node]: this.options.node,
          [labels.probe]: "neighbour",
          "pod-security.kubernetes.io/enforce": "restricted",
        },
      },
    };
  }

  private renderPod(name: string): V1Pod {
    return {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name, namespace: this.namespace, annotations: guestAnnotations(this.options.sale) },
      spec: {
        ...podSchedulingFields(this.options.sale),
        ...pullSecretsOf(this.options.sale),
        automountServiceAccountToken: false,
        restartPolicy: "Always",
        terminationGracePeriodSeconds: 1,
        securityContext: { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000 },
        containers: [
          {
            name: "main",
            image: this.options.sale.agentImage,
            imagePullPolicy: "IfNotPresent",
            command: ["/internet", "probe", `listen=${PROBE_PORT}`],
            securityContext: restrictedSecurityContext,
            resources: { requests: { cpu: "10m", memory: "16Mi" }, limits: { cpu: "500m", memory: "32Mi" } },
          },
        ],
      },
    };
  }
}

function whyPodsNotRunning(pods: readonly PodJson[]): string {
  const reasons = pods.flatMap(({ status }) => [
    ...(status?.containerStatuses ?? []).map(({ state }) => state?.waiting?.reason),
    ...(status?.conditions ?? []).filter((one) => one.status === "False").map(({ reason }) => reason),
  ]);
  return reasons.find((reason) => reason !== undefined) ?? "Kubernetes gives no reason";
}
