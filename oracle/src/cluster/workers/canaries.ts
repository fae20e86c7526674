/**
 * Keeps a canary on each machine that has had a worker: a listener that any pod without a network policy can reach. It is on
 * the worker's own machine, so that neither distance nor a missing route can look like a policy.
 */

import { randomBytes } from "node:crypto";
import { isIPv6 } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { PROBE_OPERATOR_ADDRESS } from "../abilities.ts";
import { applyAgentPullSecret } from "../agent-login.ts";
import { ignoreIfGone } from "../api/api-errors.ts";
import { openExec } from "../api/exec.ts";
import { type KubernetesApi, type NamespaceJson, objectPath, type PodJson } from "../api/kubernetes-api.ts";
import {
  CANARY_PORT,
  type CanaryOptions,
  canaryLabels,
  renderCanary,
  renderCanaryAccess,
  renderCanaryNamespace,
} from "../objects/canary.ts";
import { LEASE_NAMESPACE_PREFIX, names } from "../objects/names.ts";
import { helmOwnerReferences } from "../settings-secret.ts";
import { isLive } from "./pods.ts";
import { whyPodPending } from "./reasons.ts";

export interface Canary {
  /** Each as `IP:PORT`. */
  readonly addresses: readonly string[];
  /** Throws unless the canary has been listening ever since it was handed out. */
  confirm(): Promise<void>;
}

type CanaryNamespace = Parameters<typeof renderCanary>[0];
type CanariesOptions = CanaryOptions & { readonly settingsSecret?: string | undefined };

const POLL_INTERVAL_MS = { first: 100, most: 2_000 };
const CLEANUP_TIMEOUT_MS = 3_000;

export class Canaries {
  private readonly api: KubernetesApi;
  private readonly options: CanariesOptions;
  private readonly stopped = new AbortController();
  private readonly byMachine = new Map<string, Promise<Canary>>();
  private namespaceName: string | undefined;
  private opening: Promise<CanaryNamespace> | undefined;

  constructor(api: KubernetesApi, options: CanariesOptions) {
    this.api = api;
    this.options = options;
  }

  /** Returns a machine's canary once it listens. One that has ended, or has failed to start, is replaced. */
  on(machine: string): Promise<Canary> {
    const known = this.byMachine.get(machine);
    if (known !== undefined) return known;
    const ended = new AbortController();
    ended.signal.addEventListener("abort", () => this.byMachine.delete(machine));
    const canary = this.start(machine, ended);
    this.byMachine.set(machine, canary);
    canary.catch((error: unknown) => ended.abort(error));
    return canary;
  }

  async stop(): Promise<void> {
    this.stopped.abort();
    if (this.namespaceName !== undefined) await this.discard(`/api/v1/namespaces/${this.namespaceName}`);
  }

  private async start(machine: string, ended: AbortController): Promise<Canary> {
    const signal = AbortSignal.any([this.stopped.signal, ended.signal]);
    this.opening ??= this.openNamespace(this.stopped.signal).finally(() => {
      this.opening = undefined;
    });
    const namespace = await this.opening;
    const pod = await this.api.create(renderCanary(namespace, machine, this.options), signal);
    ended.signal.addEventListener("abort", () => void this.discard(objectPath(pod)));
    const addresses = await this.untilRunning(pod, signal);
    // This process dies with the listener, which is never restarted. So each answer covers all the time before it.
    const target = { namespace: namespace.name, pod: pod.metadata?.name ?? "", container: names.main };
    const stream = await openExec(this.api, target, ["/internet", "canary", ...addresses], signal);
    const lines = createInterface({ input: stream });
    for (const emitter of [lines, stream]) emitter.on("error", (error: unknown) => ended.abort(error));
    lines.on("close", () => ended.abort(new Error("the canary pod has ended")));
    const answers = lines[Symbol.asyncIterator]();
    const isListening = async (): Promise<boolean> => {
      signal.throwIfAborted();
      stream.write("\n");
      return (await answers.next()).value === "true";
    };
    while (!(await isListening())) await sleep(POLL_INTERVAL_MS.first, undefined, { signal });
    return {
      addresses,
      confirm: async () => {
        if (!(await isListening())) ended.abort(new Error("the canary pod has stopped listening"));
        signal.throwIfAborted();
      },
    };
  }

  /** Each daemon process takes a new namespace, because the previous one may still be terminating. */
  private async openNamespace(signal: AbortSignal): Promise<CanaryNamespace> {
    const { api, options } = this;
    const labelSelector = Object.entries(canaryLabels(options.node))
      .map((label) => label.join("="))
      .join();
    const listed = await api.list<NamespaceJson>("/api/v1/namespaces", { labelSelector }, signal);
    const active = listed.filter(({ metadata }) => metadata?.deletionTimestamp === undefined);
    let own = active.find(({ metadata }) => metadata?.name === this.namespaceName);
    if (own === undefined) {
      // Several doctors may be running under the probes' address, and they delete their leftovers by age.
      for (const { metadata } of options.node === PROBE_OPERATOR_ADDRESS ? [] : active)
        await api.delete(`/api/v1/namespaces/${metadata?.name}`, metadata?.uid, signal).catch(ignoreIfGone);
      const owners = await helmOwnerReferences(api, options.settingsSecret, signal);
      this.namespaceName = `${LEASE_NAMESPACE_PREFIX}canary-${randomBytes(4).toString("hex")}`;
      own = await api.create(renderCanaryNamespace(this.namespaceName, { ...options, owners }), signal);
    }
    const { name = "", uid = "" } = own.metadata ?? {};
    await Promise.all([
      ...renderCanaryAccess(name).map((object) => api.apply(object, signal)),
      applyAgentPullSecret(api, name, options, signal),
    ]);
    return { name, uid };
  }

  /** Returns the addresses of a new canary. */
  private async untilRunning({ metadata }: PodJson, signal: AbortSignal): Promise<string[]> {
    const path = `/api/v1/namespaces/${metadata?.namespace}/pods`;
    for (let waitMs = POLL_INTERVAL_MS.first; ; waitMs = Math.min(waitMs * 1.05, POLL_INTERVAL_MS.most)) {
      await sleep(waitMs, undefined, { signal });
      const [pod] = await this.api.list<PodJson>(
        path,
        { fieldSelector: `metadata.name=${metadata?.name}` },
        signal,
      );
      const { phase, podIPs = [], message = "It has ended" } = pod?.status ?? {};
      const why = pod !== undefined && isLive(pod) ? whyPodPending(pod) : { reason: "Ended", message };
      if (why.reason !== undefined) throw new Error(`the canary pod does not start. ${why.message}`);
      if (phase === "Running" && podIPs.length > 0)
        return podIPs.map(({ ip }) => `${isIPv6(ip) ? `[${ip}]` : ip}:${CANARY_PORT}`);
    }
  }

  /** If this fails, the pod ends at its deadline, and the next daemon deletes the namespace. */
  private async discard(path: string): Promise<void> {
    await Promise.allSettled([this.api.delete(path, undefined, AbortSignal.timeout(CLEANUP_TIMEOUT_MS))]);
  }
}
