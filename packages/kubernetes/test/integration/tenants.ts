import type { RunningCluster } from "../../src/index.ts";
import { eventually } from "../processes.ts";
import {
  apply,
  getPod,
  headlessService,
  namespaceObjects,
  podObject,
  waitForPods,
} from "./cluster-fixture.ts";
import type { ClusterPair } from "./cluster-pair.ts";
import { probe, type Target } from "./probe.ts";

/** Where each tenant's pods answer. */
export const TENANT_PORT = 7000;

const listener = (namespace: string, name: string): unknown =>
  podObject({ namespace, name, script: `exec nc -ll -p ${TENANT_PORT} -e true` });

/**
 * Starts pods that answer: two tenants in the first cluster, and in the second a namespace of the same name as the first's.
 * Returns when the packet filters know all of them, so that no silence comes from a pod that is not ready.
 */
export async function startTenants({ first, second }: ClusterPair): Promise<void> {
  await Promise.all([
    startTenant(first, "tenant-a", "a-1", "a-2"),
    startTenant(first, "tenant-b", "b-1", "b-2"),
    startTenant(second, "tenant-a", "c-1"),
  ]);
}

async function startTenant(cluster: RunningCluster, namespace: string, pod: string, ...others: string[]) {
  const names = [pod, ...others];
  const pods = names.map((name) => listener(namespace, name));
  await apply(cluster, ...namespaceObjects(namespace), headlessService(namespace), ...pods);
  await waitForPods(cluster, namespace);
  const targets = await Promise.all(names.map((name) => tenantAt(cluster, namespace, name)));
  // The filter learns of an address a moment after the kubelet tells it.
  await eventually(`the way within ${namespace}`, async () =>
    Object.values(await probe(cluster, namespace, pod, targets)).every((answer) => answer === "open"),
  );
}

export async function tenantAt(cluster: RunningCluster, namespace: string, pod: string): Promise<Target> {
  const { status } = await getPod(cluster, namespace, pod);
  return { what: `${namespace}/${pod}`, host: status.podIP ?? "", port: TENANT_PORT };
}
