import type { PodJson, VersionedList } from "./api/kubernetes-api.ts";
import type { PodEvent } from "./api/pod-watch.ts";

/** The cached pods of one namespace: the latest list, and the watch events that it does not reflect yet. */
interface NamespacePods {
  listed: readonly PodJson[];
  /** The list's `resourceVersion`. `turn` is the sequence number at which the list was requested. */
  version: number;
  turn: number;
  /** The last event of each pod, by its uid. */
  readonly events: Map<string, PodEvent & { readonly turn: number }>;
}

/** Merges pod lists with watch events. Either may arrive late, but never overwrites newer state. */
export class PodCache {
  private readonly entries = new Map<string, NamespacePods>();
  /** A sequence number that orders lists and events. Resource versions are not enough: restoring a backup rewinds them. */
  private turn = 0;

  of(namespace: string): PodJson[] {
    const entry = this.entries.get(namespace);
    if (entry === undefined) return [];
    const pods = new Map(entry.listed.map((pod) => [uidOf(pod), pod]));
    for (const [uid, { pod, isDeleted }] of entry.events) {
      if (isDeleted) pods.delete(uid);
      else pods.set(uid, pod);
    }
    return [...pods.values()];
  }

  all(): PodJson[] {
    return [...this.entries.keys()].flatMap((namespace) => this.of(namespace));
  }

  /** Records a watch event. Returns false if the cached list already reflects it. */
  apply(event: PodEvent): boolean {
    const entry = this.entryOf(event.pod.metadata?.namespace ?? "");
    if (resourceVersionOf(event) <= entry.version) return false;
    entry.events.set(uidOf(event.pod), { ...event, turn: ++this.turn });
    return true;
  }

  /** Lists the pods of one namespace, or of all. */
  async refresh(list: () => Promise<VersionedList<PodJson>>, only?: string): Promise<void> {
    const turn = ++this.turn;
    const { items, version } = await list();
    const podsIn = Map.groupBy(items, ({ metadata }) => metadata?.namespace ?? "");
    const namespaces = only === undefined ? new Set([...this.entries.keys(), ...podsIn.keys()]) : [only];
    for (const namespace of namespaces) {
      const entry = this.entryOf(namespace);
      if (entry.turn > turn) continue;
      Object.assign(entry, { listed: podsIn.get(namespace) ?? [], version, turn });
      for (const [uid, event] of entry.events)
        if (event.turn < turn || resourceVersionOf(event) <= version) entry.events.delete(uid);
    }
  }

  /** Forgets the namespaces that are gone and have no pods. */
  prune(exists: (namespace: string) => boolean): void {
    for (const namespace of this.entries.keys())
      if (!exists(namespace) && this.of(namespace).length === 0) this.entries.delete(namespace);
  }

  private entryOf(namespace: string): NamespacePods {
    const entry = this.entries.get(namespace) ?? { listed: [], version: 0, turn: 0, events: new Map() };
    this.entries.set(namespace, entry);
    return entry;
  }
}

const uidOf = ({ metadata }: PodJson) => metadata?.uid ?? "";
const resourceVersionOf = ({ pod }: PodEvent) => Number(pod.metadata?.resourceVersion);
