/** A kubelet kills pods that it does not know, and removes their logs, so two must not see each other's. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { clusterStatus, type RunningCluster, stopCluster } from "../../src/index.ts";
import {
  apply,
  assertCountsOn,
  COUNT,
  getPod,
  namespaceObjects,
  type PodStatus,
  podObject,
  waitForPods,
} from "./cluster-fixture.ts";
import type { ClusterPair } from "./cluster-pair.ts";
import { leftoversOf } from "./leftovers.ts";

const NAMESPACE = "counters";
/** Kubelets collect garbage every minute. */
const SIDE_BY_SIDE_MS = 65_000;

/** A pod in each cluster that counts. */
interface Counters {
  readonly pods: readonly [PodStatus, PodStatus];
  readonly startedAt: number;
}

export async function startCounters({ first, second }: ClusterPair): Promise<Counters> {
  const start = async (cluster: RunningCluster): Promise<PodStatus> => {
    const pod = podObject({ namespace: NAMESPACE, name: "one", script: COUNT });
    await apply(cluster, ...namespaceObjects(NAMESPACE), pod);
    await waitForPods(cluster, NAMESPACE);
    return getPod(cluster, NAMESPACE, "one");
  };
  return { pods: await Promise.all([start(first), start(second)]), startedAt: performance.now() };
}

/** Its last test stops the first cluster. */
export function describeNeighbours({ first, second }: ClusterPair, { pods, startedAt }: Counters): void {
  describe("side by side for more than a minute", () => {
    it("lose no pod, no line of a log and none of their parts", async () => {
      await delay(Math.max(0, startedAt + SIDE_BY_SIDE_MS - performance.now()));
      await Promise.all([assertCountsOn(first, pods[0]), assertCountsOn(second, pods[1])]);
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
      await assertCountsOn(second, pods[1]);
    });
  });
}
