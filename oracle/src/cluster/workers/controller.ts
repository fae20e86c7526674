/**
 * The control loop for the workers of all leases. After each list of leases and each change of an agent's state, it
 * carries out the actions that `planRemediation` plans. Once a second it also probes silent workers, and replaces those that are
 * lost. Each action runs once per pod, and is retried only if it fails.
 */

import type { AgentConnections } from "../agents/agents.ts";
import { isConflict, isNotFound } from "../api/api-errors.ts";
import type { KubernetesApi, PodJson } from "../api/kubernetes-api.ts";
import { gatewayEndpointOf, setGatewayRequest } from "../objects/gateway.ts";
import { DELETE_GRACE_SECONDS, isEvicted } from "./eviction.ts";
import { WorkerLivenessMonitor } from "./liveness.ts";
import { type LeaseObjects, workersOf } from "./observe.ts";
import { hasRunningAgent } from "./pods.ts";
import type { PolicyGate } from "./policy-gate.ts";
import { planRemediation } from "./remediation.ts";

const LIVENESS_INTERVAL_MS = 1_000;
/** The cluster counts as reachable if the last list of leases is at most this old. Callers list every five seconds. */
const MAX_LEASE_LIST_AGE_MS = 8_000;
const REQUEST_TIMEOUT_MS = 10_000;

/** Looks after the workers of each lease: replaces lost pods, and stops all commands when one fails or is lost. */
export class WorkerController {
  private readonly api: KubernetesApi;
  private readonly agents: AgentConnections;
  private readonly liveness: WorkerLivenessMonitor;
  private readonly gate: PolicyGate;
  private leases = new Map<string, LeaseObjects>();
  private listedAt = Number.NEGATIVE_INFINITY;
  private timer: NodeJS.Timeout | undefined;
  private beating: Promise<void> | undefined;
  /** Actions that were started for each pod, so that none is repeated. */
  private readonly begun = new Map<string, Set<string>>();

  constructor(api: KubernetesApi, agents: AgentConnections, gate: PolicyGate) {
    this.gate = gate;
    this.api = api;
    this.agents = agents;
    this.liveness = new WorkerLivenessMonitor(agents, () => performance.now());
  }

  start(): void {
    this.timer ??= setInterval(() => {
      this.beating ??= this.beat().finally(() => {
        this.beating = undefined;
      });
    }, LIVENESS_INTERVAL_MS);
    this.timer.unref();
  }

  stop(): void {
    clearInterval(this.timer);
    this.leases.clear();
    this.gate.keep(new Set());
  }

  /** Handles a new list of all leases. */
  look(leases: readonly LeaseObjects[]): void {
    this.leases = new Map(leases.map((lease) => [lease.namespace.metadata?.name ?? "", lease]));
    this.listedAt = performance.now();
    const uids = new Set(leases.flatMap(({ pods }) => pods.map(uidOf)));
    this.liveness.keep(uids);
    this.gate.keep(uids);
    for (const uid of this.begun.keys()) if (!uids.has(uid)) this.begun.delete(uid);
    for (const namespace of this.leases.keys()) this.tend(namespace);
  }

  /** Takes the actions that a lease needs now. Failed actions are repeated with the next list. */
  tend(namespace: string): void {
    const lease = this.leases.get(namespace);
    if (lease === undefined) return;
    this.gate.tend(lease.pods);
    const {
      toStop,
      stopReason = "peer",
      toReplace,
      toRetry,
      toTrust,
    } = planRemediation(lease, this.agents.stateOf);
    const stop = { method: "POST", path: "/stop", body: { reason: stopReason } } as const;
    for (const { pod, state } of toStop)
      if (pod !== undefined)
        this.once(pod, `stop ${state?.attempt}`, async () =>
          this.agents.linkTo(uidOf(pod))?.ask(stop, AbortSignal.timeout(REQUEST_TIMEOUT_MS)),
        );
    for (const pod of toReplace) this.replace(pod, DELETE_GRACE_SECONDS);
    for (const pod of toRetry)
      this.once(pod, "replace", () =>
        this.api.delete(podApiPath(pod), uidOf(pod), AbortSignal.timeout(REQUEST_TIMEOUT_MS), 1),
      );
    const gateway = gatewayEndpointOf(lease.pods);
    for (const pod of gateway === undefined ? [] : lease.pods.filter(hasRunningAgent))
      this.once(pod, `lead to ${gateway?.address}`, async () =>
        this.agents
          .linkTo(uidOf(pod))
          ?.ask(setGatewayRequest(gateway), AbortSignal.timeout(REQUEST_TIMEOUT_MS)),
      );
    for (const pod of toTrust) this.once(pod, "trust", () => this.trust(pod));
  }

  async dismissEvicted(namespace: string, signal: AbortSignal): Promise<void> {
    const lease = this.leases.get(namespace);
    const evicted = lease ? workersOf(lease, this.agents.stateOf).filter(isEvicted) : [];
    await Promise.all(
      evicted.map(
        ({ pod }) => pod && this.api.delete(podApiPath(pod), uidOf(pod), signal, DELETE_GRACE_SECONDS),
      ),
    );
  }

  /** Deletes a pod. The Job replaces it at once. */
  replace(pod: PodJson, graceSeconds: number): void {
    this.once(pod, "replace", async () => {
      await this.trust(pod);
      await this.api.delete(
        podApiPath(pod),
        uidOf(pod),
        AbortSignal.timeout(REQUEST_TIMEOUT_MS),
        graceSeconds,
      );
    });
  }

  /** Removes the finalizer, so that the Job controller does not count this pod's end as a failure and delay the next pod. */
  private trust(pod: PodJson): Promise<unknown> {
    const change = { metadata: { uid: uidOf(pod), finalizers: null } };
    return this.api.merge(podApiPath(pod), change, AbortSignal.timeout(REQUEST_TIMEOUT_MS));
  }

  private async beat(): Promise<void> {
    const isReachable = performance.now() - this.listedAt < MAX_LEASE_LIST_AGE_MS;
    const look = async (lease: LeaseObjects) => {
      const lost = await this.liveness.lost(workersOf(lease, this.agents.stateOf), isReachable);
      // With a grace period of 0, the API server does not wait for the machine, which may be lost.
      for (const pod of lost) this.replace(pod, 0);
    };
    await Promise.all([...this.leases.values()].map(look));
  }

  /** Takes an action for a pod once. After a failure it can be repeated. */
  private once(pod: PodJson, what: string, work: () => Promise<unknown>): void {
    const begun = this.begun.get(uidOf(pod)) ?? new Set();
    if (begun.has(what)) return;
    this.begun.set(uidOf(pod), begun.add(what));
    work().catch((error: unknown) => {
      if (!isNotFound(error) && !isConflict(error)) begun.delete(what);
    });
  }
}

const uidOf = ({ metadata }: PodJson): string => metadata?.uid ?? "";

function podApiPath({ metadata }: PodJson): string {
  return `/api/v1/namespaces/${metadata?.namespace}/pods/${metadata?.name}`;
}
