import { setTimeout as delay } from "node:timers/promises";
import type { ApiClient } from "../control-plane/api-client.ts";
import { type Exits, type NetworkPolicy, renderExits } from "./exits.ts";
import type { PodFacts } from "./pod-facts.ts";
import { groupPods, type PodsByNamespace, resolvingPods } from "./ruleset.ts";

export interface PodPolicyOptions {
  api: ApiClient;
  /** Applies the rules: which pods reach each other, which may use the cluster's DNS, and which may leave the cluster. */
  apply: (pods: PodsByNamespace, resolving: readonly string[], exits: Exits) => Promise<void>;
  onError: (error: unknown) => void;
  signal: AbortSignal;
}

interface PodObject {
  metadata: { uid: string; namespace: string; labels?: Record<string, string> };
  spec: { hostNetwork?: boolean; dnsPolicy?: string };
  status?: { phase?: string; podIP?: string };
}

interface PodList {
  metadata: { resourceVersion: string };
  items: PodObject[];
}

interface PodEvent {
  type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK" | "ERROR";
  object: PodObject;
}

/** How often the pods are listed again, in case the watch missed something. */
const RELIST_SECONDS = 30;
const PODS = "/api/v1/pods";
const WATCH = `${PODS}?watch=1&timeoutSeconds=${RELIST_SECONDS}&resourceVersion=`;
const POLICIES = "/apis/networking.k8s.io/v1/networkpolicies";

/**
 * Lets pods of one Kubernetes namespace talk to each other until the signal fires. A watch finds changes
 * quickly, and regular lists find those that the watch missed. While the API server does not answer, the last
 * rules stay in force.
 */
export async function followPods({ api, apply, onError, signal }: PodPolicyOptions): Promise<void> {
  const inForce = new RulesetApplier(async ({ facts, pods, resolving }) => {
    // A pod's policies are made before the pod.
    const { items } = await api.call<{ items: NetworkPolicy[] }>(POLICIES, { signal });
    const reachable = facts.filter(({ namespace, ip = "" }) => pods.get(namespace)?.includes(ip));
    await apply(pods, resolving, renderExits(items, reachable));
  }, onError);
  while (!signal.aborted) {
    const endOfRound = AbortSignal.timeout(RELIST_SECONDS * 1000);
    try {
      const list = await api.call<PodList>(PODS, { signal });
      const pods = new Map(list.items.map((pod) => [pod.metadata.uid, pod]));
      inForce.want(pods);
      const round = AbortSignal.any([signal, endOfRound]);
      await api.watch(`${WATCH}${list.metadata.resourceVersion}`, round, (event) => {
        record(pods, event as PodEvent);
        inForce.want(pods);
      });
    } catch (error) {
      if (signal.aborted) return;
      // An aborted watch can throw several kinds of errors.
      if (endOfRound.aborted) continue;
      onError(error);
      await delay(500, undefined, { signal }).catch(() => undefined);
    }
  }
}

function record(pods: Map<string, PodObject>, { type, object }: PodEvent): void {
  if (type === "ERROR") throw new Error(`watch ended: ${JSON.stringify(object)}`);
  if (type === "DELETED") pods.delete(object.metadata.uid);
  else if (type !== "BOOKMARK") pods.set(object.metadata.uid, object);
}

function factsOf({ metadata, spec, status }: PodObject): PodFacts {
  return {
    namespace: metadata.namespace,
    ip: status?.podIP,
    phase: status?.phase,
    hostNetwork: spec.hostNetwork ?? false,
    dnsPolicy: spec.dnsPolicy,
    labels: metadata.labels,
  };
}

/** Applies only the latest rules, one change at a time, and nothing if they are unchanged. */
class RulesetApplier {
  readonly #apply: (wanted: Grouping) => Promise<void>;
  readonly #onError: (error: unknown) => void;
  #inForce = "";
  #wanted: Grouping = { facts: [], pods: new Map(), resolving: [] };
  #running = false;

  constructor(apply: (wanted: Grouping) => Promise<void>, onError: (error: unknown) => void) {
    this.#apply = apply;
    this.#onError = onError;
  }

  want(pods: ReadonlyMap<string, PodObject>): void {
    const facts = [...pods.values()].map(factsOf);
    const grouped = groupPods(facts);
    this.#wanted = { facts, pods: grouped, resolving: resolvingPods(facts, grouped) };
    if (!this.#running) void this.#run();
  }

  async #run(): Promise<void> {
    this.#running = true;
    try {
      while (fingerprint(this.#wanted) !== this.#inForce) {
        const wanted = this.#wanted;
        await this.#apply(wanted);
        this.#inForce = fingerprint(wanted);
      }
    } catch (error) {
      this.#onError(error);
    } finally {
      this.#running = false;
    }
  }
}

interface Grouping {
  facts: readonly PodFacts[];
  pods: PodsByNamespace;
  resolving: readonly string[];
}

function fingerprint({ pods, resolving }: Grouping): string {
  return JSON.stringify([[...pods], resolving]);
}
