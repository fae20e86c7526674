import { randomUUID } from "node:crypto";
import { EventEmitter } from "node:events";
import type { V1Job, V1Node, V1ObjectMeta, V1Pod } from "@kubernetes/client-node";

export interface ApiObject {
  metadata: V1ObjectMeta & { name: string };
}
export type Pod = ApiObject & Required<Pick<V1Pod, "spec" | "status">>;
export type Job = ApiObject & Required<Pick<V1Job, "spec">> & Pick<V1Job, "status">;
export type Node = ApiObject & Pick<V1Node, "spec" | "status">;

/** The resources that the daemon uses. The cluster acts on the first four, and only stores the others. */
export const RESOURCES = [
  ...["pods", "jobs", "nodes", "namespaces"],
  ...["leases", "secrets", "serviceaccounts", "networkpolicies"],
];

export type ChangeType = "ADDED" | "MODIFIED" | "DELETED";

/** The cluster's objects, in memory. Whoever edits one in place calls `save` afterwards. */
export class ObjectStore extends EventEmitter<{
  change: [resource: string, type: ChangeType, object: ApiObject];
}> {
  readonly #objects = new Map(RESOURCES.map((resource) => [resource, new Map<string, ApiObject>()]));
  version = 0;

  get(resource: string, namespace: string | undefined, name: string): ApiObject | undefined {
    return this.#objects.get(resource)?.get(`${namespace}/${name}`);
  }

  list<T extends ApiObject>(resource: string, namespace?: string): T[] {
    const all = [...(this.#objects.get(resource)?.values() ?? [])] as T[];
    return all.filter(({ metadata }) => namespace === undefined || metadata.namespace === namespace);
  }

  save<T extends ApiObject>(resource: string, object: T): T {
    const { metadata } = object;
    const before = this.get(resource, metadata.namespace, metadata.name)?.metadata;
    metadata.uid = before?.uid ?? randomUUID();
    metadata.creationTimestamp = before?.creationTimestamp ?? new Date();
    this.#objects.get(resource)?.set(`${metadata.namespace}/${metadata.name}`, object);
    this.#announce(resource, before ? "MODIFIED" : "ADDED", object);
    return object;
  }

  /** Pods and namespaces are only marked: controllers remove them when their contents have ended. */
  delete(resource: string, object: ApiObject, graceSeconds?: number): void {
    if (resource !== "pods" && resource !== "namespaces") {
      this.remove(resource, object);
      return;
    }
    const { metadata } = object;
    const grace = graceSeconds ?? (object as Partial<Pod>).spec?.terminationGracePeriodSeconds ?? 30;
    if (grace >= (metadata.deletionGracePeriodSeconds ?? Number.POSITIVE_INFINITY)) return;
    metadata.deletionGracePeriodSeconds = grace;
    metadata.deletionTimestamp = new Date(Date.now() + grace * 1000);
    this.save(resource, object);
  }

  remove(resource: string, object: ApiObject): void {
    const { namespace, name } = object.metadata;
    if (this.#objects.get(resource)?.delete(`${namespace}/${name}`))
      this.#announce(resource, "DELETED", object);
  }

  #announce(resource: string, type: ChangeType, object: ApiObject): void {
    object.metadata.resourceVersion = String(++this.version);
    this.emit("change", resource, type, object);
  }
}
