/**
 * Derives a lease's state from two sources. Kubernetes knows whether pods exist and why they do not start, while only the
 * agents know whether a command is running and how it ended. These functions are pure, so a restarted daemon reaches the
 * same result.
 */

import { isAbsent } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { AgentState } from "../agents/agent-state.ts";
import type { JobJson, NamespaceJson, PodJson } from "../api/kubernetes-api.ts";
import type { LeaseEnd, LeaseObservation, LeaseStage, WorkerObservation } from "../driver.ts";
import { findGatewayPod, gatewayEndpointOf } from "../objects/gateway.ts";
import { annotations, leaseFromAnnotations, names } from "../objects/names.ts";
import { sharedGpuIdOf, soleGpuIdOf } from "../shared-gpu.ts";
import { activeWorkersOf, newestAttempt, type Worker } from "./active-ranks.ts";
import { isEvicted, isPreempted } from "./eviction.ts";
import { withOrderedDevices } from "./ordered-devices.ts";
import {
  containerStatusOf,
  hasFailedToStart,
  hasRunningAgent,
  isLive,
  isStarting,
  podsByRank,
} from "./pods.ts";
import { findStorageEviction, type PodStatusReason, whyJobEnded, whyPodPending } from "./reasons.ts";
import { trafficOf } from "./traffic.ts";

/** A lease's objects, as the API server listed them. */
export interface LeaseObjects {
  readonly namespace: NamespaceJson;
  readonly job?: JobJson | undefined;
  readonly pods: readonly PodJson[];
}

/** Returns the last state of the agent in a pod, by the pod's uid. */
export type AgentStateLookup = (podUid: string) => AgentState | undefined;

type PolicyProblemLookup = (podUid: string) => string | undefined;

/** A lease's workers by rank. */
export function workersOf({ job, pods }: LeaseObjects, stateOf: AgentStateLookup): Worker[] {
  return podsByRank(pods, job?.spec?.completions ?? 0).map((pod, rank) => ({
    rank,
    pod,
    state: pod !== undefined && hasRunningAgent(pod) ? checkedStateOf(pod, stateOf) : undefined,
  }));
}

function checkedStateOf(pod: PodJson, stateOf: AgentStateLookup): AgentState | undefined {
  const state = stateOf(pod.metadata?.uid ?? "");
  return state && withOrderedDevices(pod, state);
}

/** Combines the reports of the API server and the agents. Returns undefined for a namespace that no Dekuper daemon created. */
export function observationOf(
  lease: LeaseObjects,
  stateOf: AgentStateLookup,
  policyProblemOf?: PolicyProblemLookup,
): LeaseObservation | undefined {
  const { metadata } = lease.namespace;
  const key = leaseFromAnnotations(metadata?.annotations);
  if (key === undefined || metadata?.name === undefined) return undefined;
  const workers = workersOf(lease, stateOf);
  const attempt = newestAttempt(workers);
  const active = activeWorkersOf(workers);
  const seen = workers.map((worker) => observeWorker(worker, active.indexOf(worker)));
  const wasMade = metadata.annotations?.[annotations.jobUid] !== undefined;
  const gone = (lease.job || wasMade ? whyJobEnded(lease.job) : undefined) ?? findStorageEviction(lease.pods);
  const gateway = attempt === 0 ? findGatewayPod(lease.pods) : undefined;
  const isClosed = gateway !== undefined && gatewayEndpointOf([gateway]) === undefined;
  const stage = gone ? "gone" : isClosed ? "pending" : stageOf(seen, active, attempt);
  const states = workers.map(({ pod, state }) =>
    pod !== undefined && isStarting(pod) ? checkedStateOf(pod, stateOf) : state,
  );
  const areWaiting = states.length > 0 && states.every((state) => state?.phase === "waiting" && state.ready);
  const isShort = stage === "pending" || seen.some(isAbsent);
  const gpusInUseOn = workers.flatMap(({ pod, state }) => (state?.isGpuInUse && pod?.spec?.nodeName) || []);
  const [first] = states;
  return omitUndefined({
    ...key,
    namespace: metadata.name,
    stage,
    isReadyEarly: (stage === "pending" && !isClosed && areWaiting) || undefined,
    attempt,
    workers: seen,
    end: stage === "ended" ? attemptOutcomeOf(active) : undefined,
    ...(gone ??
      (isClosed ? whyPodPending(gateway) : isShort ? whyWorkersMissing(workers, seen, policyProblemOf) : {})),
    ...(active.some(({ state }) => state?.reason === "disk-full") ? { diskFull: true } : {}),
    isPreempted: lease.pods.some(isPreempted) || undefined,
    gpusInUseOn: gpusInUseOn.length > 0 ? [...new Set(gpusInUseOn)] : undefined,
    hardware: first?.gpus && { gpus: first.gpus, architecture: first.architecture },
    news: stage === "running" ? earlySnapshotReason(active) : undefined,
    isInSetup: active.some(({ state }) => state?.isInSetup) || undefined,
    extendedSeconds: extendedSecondsOf(active),
    traffic: trafficOf(workers.map(({ state }) => state)),
    imageDigest: lease.pods.map(imageDigestOf).find((digest) => digest !== undefined),
    terminating: metadata.deletionTimestamp !== undefined,
  });
}

function observeWorker(worker: Worker, place: number): WorkerObservation {
  const { rank, pod, state } = worker;
  return omitUndefined({
    rank,
    place: place < 0 ? undefined : place,
    state: phaseOf(worker),
    isEvicted: isEvicted(worker) || undefined,
    machine: pod?.spec?.nodeName,
    gpuId: soleGpuIdOf(state?.gpuIds),
    sharedGpuId: sharedGpuIdOf(pod),
    podName: pod?.metadata?.name,
    podUid: pod?.metadata?.uid,
    exitCode: state?.exitCode,
    standstill: state?.standstill,
    incidents: place < 0 ? undefined : incidentsOf(worker),
    inventory: state?.inventory,
  });
}

/** When the kernel kills a whole container, its cgroup may be gone before the agent has read the count. */
function incidentsOf({ pod, state }: Worker): WorkerObservation["incidents"] {
  const isKilled = pod && containerStatusOf(pod, names.main)?.state?.terminated?.reason === "OOMKilled";
  if (!isKilled || state?.incidents?.some(({ kind }) => kind === "memory-kill")) return state?.incidents;
  return [{ kind: "memory-kill", count: 1 }, ...(state?.incidents ?? [])];
}

function phaseOf(worker: Worker): WorkerObservation["state"] {
  const { pod, state } = worker;
  if (isWorkerLost(worker)) return "lost";
  if (pod === undefined || state === undefined || (state.phase === "waiting" && !state.ready))
    return "pending";
  // The whole container was killed. Only the kubelet knows the reason, and reports it a moment later.
  const isUnexplained =
    state.reason === "killed" && containerStatusOf(pod, names.main)?.state?.running !== undefined;
  return isUnexplained ? "running" : state.phase;
}

/** Tells whether a pod has become unusable: it was ended, or one of its containers died before a command ran. */
export function isWorkerLost({ pod, state }: Worker): boolean {
  if (pod === undefined) return false;
  const agentEnded =
    containerStatusOf(pod, names.helper)?.state?.terminated !== undefined && !hasFailedToStart(pod);
  return !isLive(pod) || agentEnded || (state?.phase === "ended" && state.attempt === 0);
}

/** Derives the lease's stage from its workers. An elastic run counts as running even while some workers are missing. */
function stageOf(seen: readonly WorkerObservation[], active: readonly Worker[], attempt: number): LeaseStage {
  const activeSeen = seen.filter(({ place }) => place !== undefined);
  const isWhole = active.every(({ state }) => state?.attempt === attempt) && !activeSeen.some(isAbsent);
  if (active.length > 0 && isWhole)
    return activeSeen.some(({ state }) => state === "running") ? "running" : "ended";
  return seen.length === 0 || seen.some(isAbsent) ? "pending" : "ready";
}

const NO_GPU_REASON_PATTERN = /^no-gpu[a-z-]{0,32}$/;

/** Returns the outcome of an attempt across all workers. The first command that failed, if any, determines it. */
function attemptOutcomeOf(workers: readonly Worker[]): LeaseEnd {
  const ends = workers.flatMap(({ rank, pod, state }) => (state === undefined ? [] : [{ rank, pod, state }]));
  // Sort commands last if they were only stopped because another one failed.
  const failed = ends
    .filter(({ state }) => state.exitCode !== 0)
    .sort(
      (a, b) =>
        Number(a.state.reason === "peer") - Number(b.state.reason === "peer") || endedAt(a) - endedAt(b),
    );
  const first = failed[0];
  const main = first?.pod === undefined ? undefined : containerStatusOf(first.pod, names.main);
  // A command that saves on SIGTERM may exit with 0, but it has not finished its work.
  const late = ends.find(({ state }) => state.reason === "time-limit");
  const hasFailedBefore =
    first !== undefined &&
    late !== undefined &&
    !["time-limit", "peer"].includes(first.state.reason ?? "") &&
    endedAt(first) < endedAt(late);
  // Check all workers, because the peers of a worker without a GPU may notice its exit before the daemon does.
  const noGpu = ends
    .map(({ state }) => state.reason ?? "")
    .find((reason) => NO_GPU_REASON_PATTERN.test(reason));
  const hasSucceeded = first === undefined && ends.every(({ state }) => state.reason === "exited");
  return {
    ...(ends.some(isEvicted) && !hasSucceeded && late === undefined && { isEvicted: true }),
    ...(ends.some(({ state }) => state.awaitsInputs) && { awaitsInputs: true }),
    exitCode: first === undefined ? 0 : (first.state.exitCode ?? 137),
    finishedAt: Math.floor(Math.max(...ends.map(endedAt)) / 1000),
    // In most clusters an OOM kill takes down the whole container, and only the kubelet knows the reason.
    outOfMemory: first?.state.reason === "out-of-memory" || main?.state?.terminated?.reason === "OOMKilled",
    ...(noGpu !== undefined && { noGpu }),
    timeLimit: late !== undefined && !hasFailedBefore,
    rank: first?.rank ?? 0,
  };
}

/** Returns the seconds by which every running command has been extended, or undefined if there is no such extension. */
function extendedSecondsOf(active: readonly Worker[]): number | undefined {
  const times = active.flatMap(({ state }) =>
    state?.phase === "running" ? (state.extendedSeconds ?? 0) : [],
  );
  return (times.length > 0 && Math.min(...times)) || undefined;
}

function earlySnapshotReason(active: readonly Worker[]): LeaseObservation["news"] {
  if (active.some(({ state }) => state?.isCommitting)) return "commit";
  return active.some(({ state }) => state?.hasSaved) ? "save" : undefined;
}

const endedAt = ({ state }: { readonly state: AgentState }): number => state.endedAt ?? 0;

/** Returns why workers are missing, preferring an actual problem to normal start-up progress. */
function whyWorkersMissing(
  workers: readonly Worker[],
  seen: readonly WorkerObservation[],
  policyProblemOf?: PolicyProblemLookup,
): PodStatusReason {
  const absent = workers.filter((_, rank) => isAbsent(seen[rank] ?? { state: "pending" }));
  const reasons = absent.map((worker) =>
    isWorkerLost(worker)
      ? { message: "A new pod is replacing a lost one." }
      : whyPodPending(worker.pod, {
          ...worker.state,
          policyProblem: policyProblemOf?.(worker.pod?.metadata?.uid ?? ""),
        }),
  );
  return reasons.find(({ reason }) => reason !== undefined) ?? reasons[0] ?? whyPodPending(undefined);
}

function imageDigestOf(pod: PodJson): Hex | undefined {
  const hex = /sha256:([0-9a-f]{64})$/.exec(containerStatusOf(pod, names.main)?.imageID ?? "")?.[1];
  return hex === undefined ? undefined : `0x${hex}`;
}

type WithoutUndefined<T> = { [Key in keyof T]: Exclude<T[Key], undefined> };

function omitUndefined<T extends object>(fields: T): WithoutUndefined<T> {
  return Object.fromEntries(
    Object.entries(fields).filter(([, value]) => value !== undefined),
  ) as WithoutUndefined<T>;
}
