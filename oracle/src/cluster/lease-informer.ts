import type { LeaseRef } from "@dekuper/protocol";
import type { JobJson, KubernetesApi, NamespaceJson, PodJson } from "./api/kubernetes-api.ts";
import { type PodEvent, watchPods } from "./api/pod-watch.ts";
import type { CachedPods } from "./capacity.ts";
import type { KubernetesDriverOptions } from "./driver-options.ts";
import { foreignObjectsSelector, names, namespaceOf, ownLeasesSelector } from "./objects/names.ts";
import { PodCache } from "./pod-cache.ts";
import { retainEvicted } from "./workers/eviction.ts";
import type { LeaseObjects } from "./workers/observe.ts";
import { isLive } from "./workers/pods.ts";
import { whyJobEnded } from "./workers/reasons.ts";

/** If more leases than this are stale, all leases are listed at once instead of being read one by one. */
const MAX_INDIVIDUAL_READS = 8;

type NamespaceAndJob = Omit<LeaseObjects, "pods">;

/**
 * Caches the Kubernetes objects of all leases. A watch keeps the pods current between lists, so pod changes cost no
 * requests. The daemon has no permission to watch namespaces and Jobs, so it rereads those when they are likely to have
 * changed.
 */
export class LeaseInformer {
  private readonly api: KubernetesApi;
  private readonly labelSelector: string;
  private readonly others: string;
  private readonly watchSeconds: number | undefined;
  private readonly holdsWork: (podUid: string) => boolean;
  private readonly cache = new PodCache();
  /** Each lease's namespace and Job, by namespace name. Undefined before the first list and after a failed one. */
  private owners: Map<string, NamespaceAndJob> | undefined;
  private readonly stale = new Set<string>();
  private readonly listeners = new Set<() => void>();
  private readonly ended = new AbortController();
  private watching: Promise<void> | undefined;

  constructor(
    api: KubernetesApi,
    options: Pick<KubernetesDriverOptions, "node" | "watchSeconds">,
    holdsWork: (podUid: string) => boolean = () => false,
  ) {
    this.holdsWork = holdsWork;
    this.api = api;
    this.labelSelector = ownLeasesSelector(options.node);
    this.others = foreignObjectsSelector(options.node);
    this.watchSeconds = options.watchSeconds;
  }

  start(): void {
    const { api, labelSelector, watchSeconds } = this;
    const onEvent = (event: PodEvent) => this.hear(event);
    this.watching ??= watchPods(api, { labelSelector, watchSeconds, onEvent }, this.ended.signal);
  }

  async stop(): Promise<void> {
    this.ended.abort();
    await this.watching;
  }

  onHint(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /** Tells the listeners that a lease may have changed. */
  hint(): void {
    for (const listener of this.listeners) listener();
  }

  /** Awaits a write and marks the lease as stale, so that the next `list` shows the effects even if the write failed halfway. */
  writing(key: LeaseRef, write: Promise<void>): Promise<void> {
    return write.finally(() => this.stale.add(namespaceOf(key)));
  }

  /** Returns the objects of all leases. With `isCached`, it asks the API server only about stale ones. */
  async list(signal: AbortSignal, isCached: boolean): Promise<LeaseObjects[]> {
    const stale = [...this.stale];
    const known = isCached && stale.length <= MAX_INDIVIDUAL_READS ? this.owners : undefined;
    this.stale.clear();
    try {
      const reads = known ? stale.map((name) => this.read(signal, name)) : [this.read(signal)];
      const fresh = (await Promise.all(reads)).flat();
      const owners = new Map([...(known ?? [])].filter(([name]) => !stale.includes(name)).concat(fresh));
      this.owners = owners;
      this.cache.prune((name) => owners.has(name));
      return [...owners].map(([name, lease]) => ({ ...lease, pods: this.podsOf(name) }));
    } catch (error) {
      this.owners = undefined;
      throw error;
    }
  }

  /** Asks the API server for the pods of one lease. */
  async pods(key: LeaseRef, signal: AbortSignal): Promise<PodJson[]> {
    await this.readPods(signal, namespaceOf(key));
    return this.podsOf(namespaceOf(key));
  }

  /** Returns the cached pods of all leases, unless the last list has failed. */
  knownPods(): CachedPods | undefined {
    return this.owners && { pods: this.cache.all(), others: this.others };
  }

  private podsOf(name: string): PodJson[] {
    const { namespace, job } = this.owners?.get(name) ?? {};
    const isActive = namespace?.metadata?.deletionTimestamp === undefined && whyJobEnded(job) === undefined;
    return isActive ? retainEvicted(this.cache.of(name), this.holdsWork) : this.cache.of(name);
  }

  private hear(event: PodEvent): void {
    const name = event.pod.metadata?.namespace ?? "";
    if (this.cache.apply(event)) {
      const lease = this.owners?.get(name);
      const isRunning = !event.isDeleted && isLive(event.pod);
      // A live pod without an active Job, or an ended pod under an active Job, suggests that the cached Job is out of date.
      const hasJob = lease?.job !== undefined && whyJobEnded(lease.job) === undefined;
      if (isRunning !== hasJob) this.stale.add(name);
    }
    this.hint();
  }

  /** Reads the objects of one namespace, or of all. */
  private async read(signal: AbortSignal, only?: string): Promise<[string, NamespaceAndJob][]> {
    const { api, labelSelector } = this;
    const query = { labelSelector, fieldSelector: only && `metadata.name=${only}` };
    // List namespaces before Jobs, so that a namespace's Job is missing from the result only if it was deleted.
    const namespaces = await api.list<NamespaceJson>("/api/v1/namespaces", query, signal);
    const [jobs] = await Promise.all([
      api.list<JobJson>(`/apis/batch/v1${namespacePathSegment(only)}/jobs`, { labelSelector }, signal),
      this.readPods(signal, only),
    ]);
    const workers = jobs.filter(({ metadata }) => metadata?.name !== names.gateway);
    const jobIn = new Map(workers.map((job) => [job.metadata?.namespace, job]));
    return namespaces.map((namespace) => {
      const name = namespace.metadata?.name ?? "";
      return [name, { namespace, job: jobIn.get(name) }];
    });
  }

  private readPods(signal: AbortSignal, only?: string): Promise<void> {
    const { api, labelSelector } = this;
    const list = () =>
      api.listing<PodJson>(`/api/v1${namespacePathSegment(only)}/pods`, { labelSelector }, signal);
    return this.cache.refresh(list, only);
  }
}

const namespacePathSegment = (namespace: string | undefined) =>
  namespace === undefined ? "" : `/namespaces/${namespace}`;
