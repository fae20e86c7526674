/**
 * Implements `ClusterDriver` on Kubernetes. Each lease gets its own namespace, with an indexed Job that has one pod per
 * worker. The driver persists nothing itself: it derives each lease's state from the Kubernetes objects and the agents in
 * the pods, so a restarted daemon picks up running leases.
 */

import type { Duplex } from "node:stream";
import {
  DekuperError,
  type Isolation,
  type LeaseRef,
  type WorkerStacks,
  type WorkerStats,
  workerStacksSchema,
  workerStatsSchema,
  workersOfSite,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { systemClock } from "../base/clock.ts";
import {
  PROBE_OPERATOR_ADDRESS,
  requireIsolation,
  supportsGangScheduling,
  supportsUserNamespaces,
} from "./abilities.ts";
import type { AgentConnection } from "./agents/agent-link.ts";
import { AgentConnections } from "./agents/agents.ts";
import { type ReadyWorker, startAttempt } from "./agents/attempt.ts";
import { ChunkDelivery } from "./agents/chunk-delivery.ts";
import { connectAgents } from "./agents/mesh.ts";
import type { FreezeRequest, ThawRequest } from "./agents/moment.ts";
import { openSession, podReplacedError } from "./agents/session.ts";
import { freeze, takeSnapshot } from "./agents/snapshot.ts";
import { unpackTreesInPods } from "./agents/trees.ts";
import { reloadingKubeconfig } from "./api/kubeconfig.ts";
import { type KubeNodeJson, KubernetesApi, type PodJson } from "./api/kubernetes-api.ts";
import { acquireLeaderLock } from "./api/leader-lock.ts";
import { imagesOf, nodesForSale, readCapacity } from "./capacity.ts";
import type {
  AgentSshEndpoint,
  ChunkStorage,
  ClusterCapacity,
  ClusterDriver,
  ClusterImages,
  GpuLoad,
  InputsToPreload,
  LeaderLock,
  LeaseObservation,
  LeasePodsRequest,
  LogBytes,
  PrivateHost,
  ReadLogOptions,
  SessionTarget,
  Snapshot,
  SnapshotRequest,
  StartAttemptRequest,
  TimeLimitExtension,
  WorkerFileState,
  WorkerMeshConfig,
} from "./driver.ts";
import type { KubernetesDriverOptions } from "./driver-options.ts";
import { readGpuLoads } from "./gpu-loads.ts";
import { withDriverErrors } from "./guard.ts";
import { readLabAddresses } from "./lab-endpoints.ts";
import { labHostReader } from "./lab-hosts.ts";
import { LeaseInformer } from "./lease-informer.ts";
import { LeaseStore } from "./lease-objects.ts";
import { gatewayEndpointOf, machineAddressesOf, setGatewayRequest } from "./objects/gateway.ts";
import { namespaceOf } from "./objects/names.ts";
import { processLimitOf } from "./objects/resources.ts";
import { caCertificatesFor, PrivateHostResolver } from "./private-hosts.ts";
import { Canaries } from "./workers/canaries.ts";
import { WorkerController } from "./workers/controller.ts";
import { type LeaseObjects, observationOf } from "./workers/observe.ts";
import { withOrderedDevices } from "./workers/ordered-devices.ts";
import { hasRunningAgent, isStarting, podsByRank, rankOf } from "./workers/pods.ts";
import { PolicyGate } from "./workers/policy-gate.ts";
import { TrafficMeter, trafficOf } from "./workers/traffic.ts";

export type { KubernetesDriverOptions };

/** Creates the daemon's driver for a Kubernetes cluster. The driver does nothing until `start` is called. */
export function createKubernetesDriver(options: KubernetesDriverOptions): ClusterDriver {
  const { kubeconfig, callSeconds = 15, onRequest } = options;
  const api = new KubernetesApi(reloadingKubeconfig(kubeconfig), callSeconds * 1000, onRequest);
  return new KubernetesDriver(api, options);
}

class KubernetesDriver implements ClusterDriver {
  private readonly api: KubernetesApi;
  private readonly options: KubernetesDriverOptions;
  private readonly leases: LeaseStore;
  private readonly hosts: PrivateHostResolver;
  private readonly agents: AgentConnections;
  private readonly controller: WorkerController;
  private readonly canaries: Canaries;
  private readonly gate: PolicyGate;
  /** The namespaces that a doctor's driver has made. All doctors share one address, and so see each other's pods. */
  private readonly ownProbes: Set<string> | undefined;
  private readonly informer: LeaseInformer;
  private readonly traffic = new TrafficMeter();
  /** Whether the API server accepts pods with a user namespace, and whether they work. */
  private takesUserNamespaces: boolean;
  private userNamespacesWork = true;
  private gangs = false;

  constructor(api: KubernetesApi, options: KubernetesDriverOptions) {
    this.api = api;
    this.options = options;
    this.takesUserNamespaces = options.userNamespaces ?? true;
    this.hosts = PrivateHostResolver.of(
      api,
      options,
      labHostReader(options, () => readLabAddresses(api, options.ownAddresses)),
    );
    this.leases = new LeaseStore(api, options.node, this.hosts);
    this.informer = new LeaseInformer(api, options, (podUid) => this.agents.holdsWork(podUid));
    this.agents = new AgentConnections(
      api,
      (namespace) => {
        this.controller.tend(namespace);
        this.informer.hint();
      },
      options,
    );
    this.ownProbes = options.node === PROBE_OPERATOR_ADDRESS ? new Set() : undefined;
    this.canaries = new Canaries(api, options);
    this.gate = new PolicyGate({
      linkTo: (podUid) => this.agents.linkTo(podUid),
      canaries: this.canaries,
      clock: systemClock,
      mode: options.policyGate ?? "strict",
      isOwn: ({ metadata }) => this.ownProbes?.has(metadata?.namespace ?? "") ?? true,
    });
    this.controller = new WorkerController(api, this.agents, this.gate);
  }

  async start(signal: AbortSignal): Promise<void> {
    const { api, options } = this;
    await withDriverErrors("answer", () => api.get("/version", signal));
    this.gangs = await withDriverErrors("report its resources", () => supportsGangScheduling(api, signal));
    if (this.takesUserNamespaces)
      this.takesUserNamespaces = await withDriverErrors("try a user namespace", () =>
        supportsUserNamespaces(api, options.agentImage, signal),
      );
    this.informer.start();
    this.controller.start();
  }

  async stop(): Promise<void> {
    this.controller.stop();
    await Promise.all([this.informer.stop(), this.agents.stop(), this.canaries.stop()]);
  }

  useUserNamespaces(works: boolean): void {
    this.userNamespacesWork = works;
  }

  observe(signal: AbortSignal, isCached = false): Promise<readonly LeaseObservation[]> {
    return withDriverErrors("list leases", async () => {
      const leases = await this.informer.list(signal, isCached);
      this.agents.followAll(leases);
      await this.agents.heard();
      this.controller.look(leases);
      this.meter(leases);
      return leases.flatMap(
        (lease) => observationOf(lease, this.agents.stateOf, (podUid) => this.gate.problemOf(podUid)) ?? [],
      );
    });
  }

  onHint(listener: () => void): () => void {
    return this.informer.onHint(listener);
  }

  async prepare(order: LeasePodsRequest, signal: AbortSignal): Promise<void> {
    const { options, userNamespaces, gangs } = this;
    const ownerFirst = order.isInterruptible ?? options.ownerFirst;
    requireIsolation(order.envelope.resources.isolation, this.isolation);
    this.ownProbes?.add(namespaceOf(order));
    await this.write(order, "make the lease's pods", () =>
      this.leases.make(order, { ...options, userNamespaces, gangs, ownerFirst }, signal),
    );
  }

  preload(
    key: LeaseRef,
    { names, rank, trees = [], firstRank = 0 }: InputsToPreload,
    parts: ChunkStorage,
    signal: AbortSignal,
  ): Promise<void> {
    return withDriverErrors("take the inputs", async () => {
      const pods = (await this.running(key, signal, true)).filter(
        (pod) => rankOf(pod) === (rank ?? rankOf(pod)),
      );
      const receivers = pods.flatMap((pod) => {
        const link = this.agents.linkTo(pod.metadata?.uid ?? "");
        const order = { trees, rank: firstRank + rankOf(pod) };
        return link === undefined ? [] : { link, address: pod.status?.podIP, order };
      });
      await new ChunkDelivery(receivers, parts, signal).sendToAll(names);
      if (trees.length > 0) await unpackTreesInPods(receivers, parts, signal);
    });
  }

  get reachesPods(): boolean {
    return this.agents.reachesPods;
  }

  connect(key: LeaseRef, mesh: WorkerMeshConfig, signal: AbortSignal): Promise<ReadonlyMap<number, string>> {
    return withDriverErrors("connect the workers", async () => {
      const pods = podsByRank(await this.running(key, signal), mesh.ranks.length);
      const reached = pods.flatMap((pod, place) => {
        const address = pod?.status?.podIP;
        return address === undefined ? [] : [{ place, address, link: this.linkTo(pod, place) }];
      });
      return connectAgents(key, reached, mesh, signal);
    });
  }

  run(key: LeaseRef, order: StartAttemptRequest, parts: ChunkStorage, signal: AbortSignal): Promise<void> {
    return withDriverErrors("start the commands", async () => {
      const { resources } = order.spec;
      const workers = workersOfSite(order.spec);
      const pods = podsByRank(await this.running(key, signal), workers);
      const asked = await Promise.allSettled(
        pods.map((pod, rank) => this.readyWorker(pod, rank, order.attempt, signal)),
      );
      const ready = asked.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
      const missing = asked.find((one) => one.status === "rejected");
      if (missing !== undefined && ready.length < (order.fewest ?? workers)) throw missing.reason;
      if (order.spec.network !== undefined) await this.openNetwork(key, ready, signal);
      // Check the pods themselves, because the node's isolation may have changed since they were created.
      const processes = processLimitOf(
        resources,
        pods.some((pod) => pod?.spec?.hostUsers === false),
      );
      const authority = caCertificatesFor(order.spec.network, this.options);
      await startAttempt(key, ready, { ...order, processes, authority }, parts, signal);
    });
  }

  stopMain(key: LeaseRef, signal: AbortSignal, isUrgent = false): Promise<void> {
    return withDriverErrors("stop the commands", () =>
      this.tellAll(key, "/stop", { reason: "stopped", isUrgent }, signal),
    );
  }

  extend(key: LeaseRef, { duration, ...limit }: TimeLimitExtension, signal: AbortSignal): Promise<void> {
    return withDriverErrors("extend the commands", async () => {
      await this.leases.extend(key, duration + limit.extendedSeconds, signal);
      if (limit.extendedSeconds > 0) await this.tellAll(key, "/extend", limit, signal);
    });
  }

  async snapshot(
    key: LeaseRef,
    rank: number,
    requested: SnapshotRequest,
    parts: ChunkStorage,
    signal: AbortSignal,
  ): Promise<Snapshot | undefined> {
    return takeSnapshot(await this.worker(key, rank, signal), requested, parts, signal);
  }

  freeze(key: LeaseRef, rank: number, signal: AbortSignal, request: FreezeRequest): Promise<WorkerFileState> {
    return withDriverErrors("hold the files", async () =>
      freeze(await this.worker(key, rank, signal), signal, request),
    );
  }

  async thaw(key: LeaseRef, rank: number, request: ThawRequest, signal: AbortSignal): Promise<void> {
    await (await this.worker(key, rank, signal)).ask(
      { method: "POST", path: "/thaw", body: request },
      signal,
    );
  }

  readLog(key: LeaseRef, { rank, offset, follow }: ReadLogOptions, signal: AbortSignal): Promise<LogBytes> {
    return withDriverErrors("read the log", async () => {
      const link = await this.worker(key, rank, signal);
      const path = `/log?offset=${offset}&follow=${follow}`;
      const { headers, bytes } = await link.request({ method: "GET", path }, signal);
      return { offset: Number(headers.offset), bytes };
    });
  }

  join(key: LeaseRef, rank: number, target: SessionTarget, signal: AbortSignal): Promise<Duplex> {
    return withDriverErrors("open the session", async () => {
      try {
        const link = await this.worker(key, rank, signal);
        return await openSession(this.agents.sessionsOf(link) ?? link, target, signal);
      } catch (error) {
        if (!("isAgain" in target && target.isAgain)) throw error;
        const pod = podsByRank(await this.running(key, signal), rank + 1)[rank];
        throw podReplacedError(pod, this.agents.stateOf) ?? error;
      }
    });
  }

  async admitSsh(key: LeaseRef, rank: number, signal: AbortSignal): Promise<AgentSshEndpoint | undefined> {
    const link = await withDriverErrors("open the session", () => this.worker(key, rank, signal));
    return link.direct?.admitSsh(link, signal);
  }

  stats(key: LeaseRef, rank: number, signal: AbortSignal, disk = true): Promise<WorkerStats> {
    return withDriverErrors("report the worker's resource usage", async () => {
      const link = await this.worker(key, rank, signal);
      return workerStatsSchema.parse(await link.ask({ method: "GET", path: `/stats?disk=${disk}` }, signal));
    });
  }

  stacks(key: LeaseRef, rank: number, signal: AbortSignal): Promise<WorkerStacks> {
    return withDriverErrors("read the worker's stacks", async () => {
      const link = await this.worker(key, rank, signal);
      return workerStacksSchema.parse(await link.ask({ method: "GET", path: "/stacks" }, signal));
    });
  }

  logStacks(key: LeaseRef, rank: number, body: object, signal: AbortSignal): Promise<void> {
    return withDriverErrors("write to the worker's log", async () => {
      const link = await this.worker(key, rank, signal);
      await link.ask({ method: "POST", path: "/stacks", body }, signal);
    });
  }

  dismissEvicted(key: LeaseRef, signal: AbortSignal): Promise<void> {
    return this.write(key, "delete the evicted pods", () =>
      this.controller.dismissEvicted(namespaceOf(key), signal),
    );
  }

  release(key: LeaseRef, signal: AbortSignal): Promise<void> {
    this.agents.disconnect(namespaceOf(key));
    return this.write(key, "release the pods", () => this.leases.release(key, signal));
  }

  tearDown(key: LeaseRef, signal: AbortSignal): Promise<void> {
    this.agents.disconnect(namespaceOf(key));
    return this.write(key, "delete the lease's namespace", () => this.leases.remove(key, signal));
  }

  capacity(signal: AbortSignal, without?: readonly LeaseRef[]): Promise<ClusterCapacity> {
    return withDriverErrors("list machines", () =>
      readCapacity(this.api, this.isolation, signal, without, this.options, this.informer.knownPods()),
    );
  }

  gpuLoads(signal: AbortSignal): Promise<readonly GpuLoad[]> {
    return withDriverErrors("report the load of the GPUs", () => readGpuLoads(this.api, signal));
  }

  addresses(signal: AbortSignal): Promise<readonly string[]> {
    return withDriverErrors("list machines", async () =>
      machineAddressesOf(await this.api.list<KubeNodeJson>("/api/v1/nodes", {}, signal)),
    );
  }

  privateHosts(): Promise<readonly PrivateHost[]> {
    return this.hosts.read();
  }

  images(signal: AbortSignal): Promise<ClusterImages> {
    return withDriverErrors("list images", async () =>
      imagesOf(await nodesForSale(this.api, this.options, signal)),
    );
  }

  acquireLeaderLock(lock: { node: Address; instanceId: string }, signal: AbortSignal): Promise<LeaderLock> {
    return withDriverErrors("take the leader lock", () => acquireLeaderLock(this.api, lock, signal));
  }

  private get userNamespaces(): boolean {
    return this.takesUserNamespaces && this.userNamespacesWork;
  }

  private get isolation(): Isolation {
    return this.userNamespaces ? "user-namespace" : "container";
  }

  /**
   * Returns the lease's pods that have a running agent, and connects to each. `withEarly` includes pods that are still
   * starting.
   */
  private async running(key: LeaseRef, signal: AbortSignal, withEarly = false): Promise<PodJson[]> {
    const pods = await this.informer.pods(key, signal);
    this.agents.follow(pods, namespaceOf(key));
    return pods.filter((pod) => hasRunningAgent(pod) || (withEarly && isStarting(pod)));
  }

  private async tellAll(key: LeaseRef, path: string, body: object, signal: AbortSignal): Promise<void> {
    const links = (await this.running(key, signal)).map((pod) => this.linkTo(pod, rankOf(pod)));
    await Promise.all(links.map((link) => link.ask({ method: "POST", path, body }, signal)));
  }

  /** Returns the connection to a worker's agent. If it is already open, this needs no request to the API server. */
  private async worker(key: LeaseRef, rank: number, signal: AbortSignal): Promise<AgentConnection> {
    const connected = this.agents.connected(namespaceOf(key), rank);
    if (connected !== undefined) return connected;
    const pods = await withDriverErrors("find the worker's pod", () => this.running(key, signal));
    return this.linkTo(podsByRank(pods, rank + 1)[rank], rank);
  }

  private linkTo(pod: PodJson | undefined, rank: number): AgentConnection {
    const link = this.agents.linkTo(pod?.metadata?.uid ?? "");
    if (link !== undefined) return link;
    throw new DekuperError("CLUSTER_UNREACHABLE", `Worker ${rank} has no running pod.`, {
      details: { rank },
    });
  }

  /** Tells the workers' proxies the address of the lease's gateway before a command needs it. */
  private async openNetwork(
    key: LeaseRef,
    workers: readonly ReadyWorker[],
    signal: AbortSignal,
  ): Promise<void> {
    const gateway = gatewayEndpointOf(await this.informer.pods(key, signal));
    if (gateway === undefined)
      throw new DekuperError("CLUSTER_UNREACHABLE", "The gateway to the Internet is not ready.");
    await Promise.all(workers.map(({ link }) => link.ask(setGatewayRequest(gateway), signal)));
  }

  private meter(leases: readonly LeaseObjects[]): void {
    const uids = leases.flatMap(({ pods }) => pods.map(({ metadata }) => metadata?.uid ?? ""));
    const now = new Map(uids.map((uid) => [uid, trafficOf([this.agents.stateOf(uid)])]));
    this.options.onTraffic?.(this.traffic.read(now));
  }

  /** Returns a worker that can start an attempt or has started it. */
  private async readyWorker(
    pod: PodJson | undefined,
    rank: number,
    attempt: number,
    signal: AbortSignal,
  ): Promise<ReadyWorker> {
    const link = this.linkTo(pod, rank);
    const state = withOrderedDevices(pod, await link.heard(signal));
    const address = pod?.status?.podIP;
    if (address !== undefined && (state.ready || state.attempt >= attempt))
      return { rank, address, link, state };
    if (pod !== undefined && state.phase === "ended") this.controller.replace(pod, 1); // the task's container has exited
    throw new DekuperError("CLUSTER_UNREACHABLE", `Worker ${rank} is not ready for a command.`, {
      details: { rank },
    });
  }

  private write(key: LeaseRef, doing: string, work: () => Promise<void>): Promise<void> {
    return this.informer.writing(key, withDriverErrors(doing, work));
  }
}
