import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { clusterStatus, type RunningCluster, stopCluster } from "../../src/index.ts";
import {
  apply,
  assertCountsOn,
  COUNT,
  getJson,
  namespaceObjects,
  type PodStatus,
  podObject,
  waitForPods,
} from "./cluster-fixture.ts";
import { startPair } from "./cluster-pair.ts";
import { leftoversOf } from "./leftovers.ts";

const NAMESPACE = "counters";
/** Kubelets collect garbage every minute. */
const SIDE_BY_SIDE_MS = 65_000;

/** Starts pods that count. Returns a check that they still do, without a gap. */
async function startCounters(cluster: RunningCluster): Promise<() => Promise<void>> {
  const pods = ["one", "two"].map((name) => podObject({ namespace: NAMESPACE, name, script: COUNT }));
  await apply(cluster, ...namespaceObjects(NAMESPACE), ...pods);
  await waitForPods(cluster, NAMESPACE);
  const { items } = await getJson<{ items: PodStatus[] }>(cluster, "pods", "-n", NAMESPACE);
  return async () => {
    for (const pod of items) await assertCountsOn(cluster, pod);
  };
}

const { first, second } = await startPair();
const [firstCountsOn, secondCountsOn] = await Promise.all([startCounters(first), startCounters(second)]);

// A kubelet kills pods that it does not know and removes their logs: two must not see each other's.
describe("two clusters side by side for more than a minute", () => {
  it("lose no pod, no line of a log and none of their parts", async () => {
    await delay(SIDE_BY_SIDE_MS);
    await Promise.all([firstCountsOn(), secondCountsOn()]);
    for (const { stateDir } of [first, second]) {
      const { components, phase } = await clusterStatus(stateDir);
      assert.equal(phase, "ready");
      assert.deepEqual(
        components.filter(({ restarts, pid }) => restarts > 0 || !pid),
        [],
      );
    }
  });

  it("end one without the other, and nothing is left of it", async () => {
    await stopCluster(first.stateDir, { remove: true });
    assert.deepEqual(await leftoversOf(first.stateDir), []);
    await secondCountsOn();
  });
});
