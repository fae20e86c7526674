import { coreOf } from "../../devnet/market/src/core-api.ts";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { parseQuantity } from "../../oracle/src/cluster/objects/quantity.ts";
import { until } from "./until.ts";

/**
 * Leaves only this much of a provider's memory for tasks, on a machine of any size, until the result is disposed. An idle pod
 * requests the rest. It lets a test decide which provider has room for which run.
 */
export async function leaveMemory({ kubeconfig }: LocalProvider, mib: number): Promise<AsyncDisposable> {
  const core = coreOf(kubeconfig);
  const [node] = (await core.listNode()).items;
  const memory = `${parseQuantity(node?.status?.allocatable?.memory ?? "0") - mib * 2 ** 20}`;
  const at = { namespace: "default", name: `leaves-${mib}` };
  const containers = [{ name: "main", image: "localhost/pause:1", resources: { requests: { memory } } }];
  const spec = { containers, nodeName: node?.metadata?.name ?? "" };
  await core.createNamespacedPod({ ...at, body: { metadata: { name: at.name }, spec } });
  await until("the idle pod", async () => (await core.readNamespacedPod(at)).status?.phase === "Running");
  return {
    [Symbol.asyncDispose]: async () =>
      void (await core.deleteNamespacedPod({ ...at, gracePeriodSeconds: 0 })),
  };
}
