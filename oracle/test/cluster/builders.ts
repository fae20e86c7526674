import { envelopeOf, type Resources } from "@dekuper/protocol";
import type { V1PodSpec } from "@kubernetes/client-node";
import type { AgentState } from "../../src/cluster/agents/agent-state.ts";
import type { JobJson, KubeNodeJson, NamespaceJson, PodJson } from "../../src/cluster/api/kubernetes-api.ts";
import type { LeasePodsRequest } from "../../src/cluster/driver.ts";
import { renderJob } from "../../src/cluster/objects/job.ts";
import { renderNamespace } from "../../src/cluster/objects/network-policies.ts";
import { podPlacementOf } from "../../src/cluster/objects/place.ts";
import type { PodOptions } from "../../src/cluster/objects/pod.ts";
import type { LeaseObjects } from "../../src/cluster/workers/observe.ts";
import { aTaskSpec } from "../task-spec.ts";

export const node = `0x${"ab".repeat(20)}` as const;
export const agentImage = `localhost/dekuper/agent@sha256:${"cd".repeat(32)}`;

export function anOrder(resources: Partial<Resources> = {}, workers = 1): LeasePodsRequest {
  return {
    taskId: `0x${"33".repeat(32)}`,
    index: 0,
    envelope: envelopeOf(aTaskSpec({ workers }, resources)),
  };
}

/** The Job of an order, and the parts of its pods. */
export function jobOf(
  order = anOrder(),
  options: Partial<PodOptions & { gangs: boolean; nodes: readonly KubeNodeJson[] }> = {},
) {
  const place = podPlacementOf(order, options.nodes ?? [], options);
  const wanted = { agentImage, userNamespaces: true, gangs: false, ...options };
  const job = renderJob(node, order, place, wanted).spec;
  const spec: V1PodSpec | undefined = job?.template.spec;
  if (job === undefined || spec === undefined) throw new Error("a Job without pods");
  const containers = spec.containers;
  const main = containers.find(({ name }) => name === "main");
  if (main === undefined) throw new Error("a pod without main");
  return { job, spec, containers, main };
}

/** The namespace of `anOrder()`, as the API server shows it. */
export function aNamespace(change: { jobUid?: string; deletionTimestamp?: string } = {}): NamespaceJson {
  const { jobUid, ...metadata } = change;
  const rendered = renderNamespace(node, anOrder(), jobUid);
  const { labels = {}, annotations = {}, name = "" } = rendered.metadata ?? {};
  return { metadata: { name, labels, annotations, creationTimestamp: "2026-01-01T00:00:00Z", ...metadata } };
}

export function aJob(workers = 1, change: Partial<JobJson["spec"]> = {}, conditions: object[] = []): JobJson {
  return { spec: { completions: workers, ...change }, status: { conditions } } as JobJson;
}

export const running = { running: { startedAt: "2026-01-01T00:00:10Z" } };
export const waiting = (reason: string, message?: string) => ({ waiting: { reason, message } });
export const terminated = (
  exitCode: number,
  reason = exitCode === 0 ? "Completed" : "Error",
  message = "",
) => ({
  terminated: { exitCode, reason, message, finishedAt: "2026-01-01T00:00:30Z" },
});

/** A worker's pod, whose containers run unless other states are given. Its uid is `pod-0` for rank 0. */
export function aPod(
  rank = 0,
  states: { prepare?: object; main?: object; helper?: object } = {},
  status: object = {},
  metadata: object = {},
): PodJson {
  const container = (name: string, state: object = running) => ({
    name,
    state,
    imageID: `ghcr.io/org/image@sha256:${"ef".repeat(32)}`,
  });
  return {
    metadata: {
      name: `worker-${rank}-abcde`,
      uid: `pod-${rank}`,
      creationTimestamp: "2026-01-01T00:00:00Z",
      annotations: { "batch.kubernetes.io/job-completion-index": String(rank) },
      ...metadata,
    },
    spec: { nodeName: "machine" },
    status: {
      phase: "Running",
      podIP: `10.0.0.${rank + 1}`,
      conditions: [{ type: "PodScheduled", status: "True" }],
      containerStatuses: (["helper", "main", "prepare"] as const).map((name) =>
        container(name, states[name]),
      ),
      ...status,
    },
  } as object as PodJson;
}

/** A lease whose Job was made, with these pods. */
export function aLease(pods: readonly PodJson[], change: Partial<LeaseObjects> = {}): LeaseObjects {
  return { namespace: aNamespace({ jobUid: "j1" }), job: aJob(pods.length), pods, ...change };
}

export const atWait: AgentState = { phase: "waiting", ready: true, attempt: 0, logBytes: 0 };
export const atWork = (attempt = 1): AgentState => ({
  ...atWait,
  phase: "running",
  attempt,
  startedAt: 1_000,
});
export const atEnd = (change: Partial<AgentState> = {}): AgentState => ({
  ...atWork(),
  phase: "ended",
  endedAt: 5_000,
  exitCode: 0,
  reason: "exited",
  ...change,
});

/** What agents say, by rank. */
export function saying(...states: (AgentState | undefined)[]): (podUid: string) => AgentState | undefined {
  return (podUid) => states[Number(podUid.split("-")[1])];
}
