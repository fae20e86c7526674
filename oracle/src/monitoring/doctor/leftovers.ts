import { setTimeout as sleep } from "node:timers/promises";
import type { Address } from "viem";
import { ignoreIfGone } from "../../cluster/api/api-errors.ts";
import type { KubernetesApi, NamespaceJson } from "../../cluster/api/kubernetes-api.ts";
import { labels, MANAGED_BY } from "../../cluster/objects/names.ts";

/** Deletes the namespaces left by killed doctor runs, recognised by being older than any live run could be. */
export async function deleteStaleProbeNamespaces(
  api: KubernetesApi,
  { node, olderThanSeconds }: { node: Address; olderThanSeconds: number },
  signal: AbortSignal,
): Promise<void> {
  const now = await api.clock(signal);
  const labelSelector = `${labels.managedBy}=${MANAGED_BY},${labels.node}=${node}`;
  for (const namespace of await api.list<NamespaceJson>("/api/v1/namespaces", { labelSelector }, signal))
    if (now - Date.parse(namespace.metadata?.creationTimestamp ?? "") > olderThanSeconds * 1000)
      await deletePodsAndNamespace(api, namespace, signal);
}

/** Deletes a namespace and waits until it is gone. */
export async function removeNamespace(api: KubernetesApi, name: string, signal: AbortSignal): Promise<void> {
  for (;;) {
    const namespace = await api.get<NamespaceJson>(`/api/v1/namespaces/${name}`, signal).catch(ignoreIfGone);
    if (namespace === undefined) return;
    if (namespace.metadata?.deletionTimestamp === undefined)
      await deletePodsAndNamespace(api, namespace, signal);
    await sleep(200, undefined, { signal });
  }
}

/** Deletes a namespace, starting with its pods, which Kubernetes would otherwise delete only seconds later. */
async function deletePodsAndNamespace(
  api: KubernetesApi,
  { metadata }: NamespaceJson,
  signal: AbortSignal,
): Promise<void> {
  const path = `/api/v1/namespaces/${metadata?.name}`;
  await api.delete(`${path}/pods`, undefined, signal, 1).catch(ignoreIfGone);
  await api.delete(path, metadata?.uid ?? "", signal).catch(ignoreIfGone);
}
