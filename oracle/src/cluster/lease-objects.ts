/**
 * Creates and deletes the Kubernetes objects of a lease. Network policies and pull secrets are created before the Job, so
 * no pod starts without them. The Job's UID is then recorded on the namespace, which makes creation safe to repeat and
 * keeps a deleted Job from being recreated.
 */

import { randomBytes } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import { DekuperError, type LeaseRef } from "@dekuper/protocol";
import type { V1Job } from "@kubernetes/client-node";
import type { Address } from "viem";
import { applyAgentPullSecret } from "./agent-login.ts";
import { ApiError, ignoreIfGone, isConflict } from "./api/api-errors.ts";
import {
  type JobJson,
  type KubeNodeJson,
  type KubernetesApi,
  type NamespaceJson,
  objectPath,
} from "./api/kubernetes-api.ts";
import { daemonSourceAddresses } from "./api/own-address.ts";
import type { LeasePodsRequest } from "./driver.ts";
import { type LabOptions, readLabAddresses, resolveLabEndpoints, wantsLabAccess } from "./lab-endpoints.ts";
import { machinesForSale } from "./objects/for-sale.ts";
import { renderGateway, renderGatewayPolicy } from "./objects/gateway.ts";
import { defaultGpuRuntimeClass } from "./objects/gpus.ts";
import { maxPodLifetimeSeconds, renderJob, renderPodGroup } from "./objects/job.ts";
import { renderTaskPullSecret } from "./objects/login.ts";
import { annotations, leaseLabels, multiProviderJobName, names, namespaceOf } from "./objects/names.ts";
import { renderIsolationObjects, renderNamespace } from "./objects/network-policies.ts";
import { podPlacementOf } from "./objects/place.ts";
import type { PodOptions } from "./objects/pod.ts";
import { isHostAllowlisted, type PrivateHostResolver } from "./private-hosts.ts";

/** How often to check whether a namespace is gone. Kubernetes takes at least five seconds to delete one. */
const DELETION_POLL_INTERVAL_MS = 500;
type AnyKubernetesObject = Parameters<typeof objectPath>[0];

/** Creates, changes and deletes one daemon's objects in a cluster. */
export class LeaseStore {
  private readonly api: KubernetesApi;
  private readonly node: Address;
  private readonly hosts: PrivateHostResolver | undefined;

  constructor(api: KubernetesApi, node: Address, hosts?: PrivateHostResolver) {
    this.hosts = hosts;
    this.api = api;
    this.node = node;
  }

  /** Creates all objects of a lease. Does nothing if they were created before, even if the Job has been deleted since. */
  async make(
    order: LeasePodsRequest,
    options: PodOptions & LabOptions & { gangs: boolean },
    signal: AbortSignal,
  ): Promise<void> {
    const { api, node } = this;
    const rendered = renderNamespace(node, order);
    const metadata = { ...rendered.metadata, ownerReferences: options.owners ?? [] };
    // Use create rather than apply, to avoid taking over another program's namespace.
    const namespace = await this.createOrGet<NamespaceJson>({ ...rendered, metadata }, signal);
    this.requireOwn(namespace, order);
    if (namespace.metadata?.annotations?.[annotations.jobUid] !== undefined) return;
    const daemon = await daemonSourceAddresses(api.server);
    await Promise.all(renderIsolationObjects(node, order, daemon).map((fence) => api.apply(fence, signal)));
    await applyAgentPullSecret(api, namespaceOf(order), options, signal);
    if (order.login !== undefined) await api.apply(renderTaskPullSecret(node, order, order.login), signal);
    const gangs = options.gangs && order.envelope.workers > 1;
    if (gangs) await this.createOrGet(renderPodGroup(node, order, options), signal);
    const hasGateway = order.envelope.network !== undefined;
    const nodes = await api.list<KubeNodeJson>("/api/v1/nodes", {}, signal);
    const place = podPlacementOf(order, nodes, options);
    if (hasGateway) {
      const hosts = ((await this.hosts?.read()) ?? []).filter(({ host }) =>
        isHostAllowlisted(host, order.envelope.network, options.networkSets),
      );
      if (options.labEndpoints !== undefined && wantsLabAccess(order.envelope)) {
        const addresses = await readLabAddresses(api, options.ownAddresses);
        hosts.push(...(await resolveLabEndpoints(options.labEndpoints(), addresses)));
      }
      const proxy = await this.hosts?.proxy();
      await api.apply(renderGatewayPolicy(node, order, proxy ? [...hosts, proxy] : hosts), signal);
      const token = randomBytes(24).toString("hex");
      const gateway = renderGateway(node, order, { ...options, machines: nodes, token }, hosts, proxy);
      await this.createOrGet(gateway, signal);
    }
    const jobWith = (runtimeClass: string) =>
      this.tried(renderJob(node, order, place, { ...options, gangs, runtimeClass }), signal);
    const { runtimeClass = defaultGpuRuntimeClass(machinesForSale(nodes, options)) } = options;
    const wanted = await jobWith(runtimeClass).catch((error: unknown) => {
      const lacksClass = error instanceof ApiError && /RuntimeClass .* not found/.test(error.message);
      if (!lacksClass || options.runtimeClass !== undefined) throw error;
      return jobWith("");
    });
    const job = await this.createOrGet<JobJson>(wanted, signal);
    await api.apply(renderNamespace(node, order, job.metadata?.uid ?? ""), signal);
  }

  /** Deletes all objects of a lease, and waits until they are gone. */
  async remove(key: LeaseRef, signal: AbortSignal): Promise<void> {
    const path = objectPath(renderNamespace(this.node, key));
    for (;;) {
      const namespace = await this.api.get<NamespaceJson>(path, signal).catch(ignoreIfGone);
      if (namespace === undefined) return;
      this.requireOwn(namespace, key);
      if (namespace.metadata?.deletionTimestamp === undefined) {
        // Delete the objects one by one, because Kubernetes starts emptying a namespace only after five
        // seconds. The Job goes first, or it would create new pods.
        for (const job of jobPaths(key)) await this.api.delete(job, undefined, signal).catch(ignoreIfGone);
        await this.api.delete(`${path}/pods`, undefined, signal, 1).catch(ignoreIfGone);
        await this.api.delete(path, namespace.metadata?.uid, signal).catch(ignoreIfGone);
      }
      await delay(DELETION_POLL_INTERVAL_MS, undefined, { signal });
    }
  }

  /** Moves the deadline of a lease's Jobs to suit a task with a time limit of `duration` seconds. */
  async extend(key: LeaseRef, duration: number, signal: AbortSignal): Promise<void> {
    const spec = { activeDeadlineSeconds: maxPodLifetimeSeconds({ duration }) };
    for (const job of jobPaths(key)) await this.api.merge(job, { spec }, signal).catch(ignoreIfGone);
  }

  /** Ends a lease's pods permanently by suspending its Jobs. */
  async release(key: LeaseRef, signal: AbortSignal): Promise<void> {
    for (const job of jobPaths(key))
      await this.api.merge(job, { spec: { suspend: true } }, signal).catch(ignoreIfGone);
  }

  /**
   * Submits a Job's pod as a dry run, and throws if it is rejected. The cluster would accept the Job itself, and only an
   * administrator would see why no pods appear.
   */
  private async tried(job: V1Job, signal: AbortSignal): Promise<V1Job> {
    const pod = { apiVersion: "v1", kind: "Pod", ...job.spec?.template };
    const metadata = { ...pod.metadata, name: names.worker, namespace: job.metadata?.namespace ?? "" };
    await this.api.create({ ...pod, metadata }, signal, true);
    return job;
  }

  /** Creates an object, or returns the existing one of this name unchanged. */
  private async createOrGet<T>(object: AnyKubernetesObject, signal: AbortSignal): Promise<T> {
    try {
      return (await this.api.create(object, signal)) as T;
    } catch (error) {
      if (!isConflict(error)) throw error;
      return this.api.get<T>(objectPath(object), signal);
    }
  }

  /** Throws if another program created the namespace. */
  private requireOwn({ metadata }: NamespaceJson, key: LeaseRef): void {
    const wanted = Object.entries(leaseLabels(this.node, key));
    if (wanted.every(([label, value]) => metadata?.labels?.[label] === value)) return;
    throw new DekuperError("CLUSTER_REFUSED", `Namespace ${metadata?.name} exists and is not this oracle's.`);
  }
}

/** Returns every API path at which a lease may have a worker or gateway Job. */
function jobPaths(key: LeaseRef): string[] {
  return [names.worker, multiProviderJobName(key), names.gateway].map(
    (name) => `/apis/batch/v1/namespaces/${namespaceOf(key)}/jobs/${name}`,
  );
}
