import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { describe, it } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { clusterStatus, type RunningCluster, stopCluster } from "../../src/index.ts";
import { clusterLayout } from "../../src/layout.ts";
import {
  apply,
  assertCountsOn,
  COUNT,
  getJson,
  namespaceObject,
  type PodStatus,
  podObject,
  waitForPods,
} from "./cluster-fixture.ts";
import { addressesOf, type ClusterPair } from "./cluster-pair.ts";
import { leftoversOf } from "./leftovers.ts";
import { podCgroups } from "./pod-cgroup.ts";

const NAMESPACE = "counters";
/** Kubelets collect garbage every minute. */
const SIDE_BY_SIDE_MS = 65_000;

async function countersOf(cluster: RunningCluster): Promise<PodStatus[]> {
  return (await getJson<{ items: PodStatus[] }>(cluster, "pods", "-n", NAMESPACE)).items;
}

/** Starts pods that count in both clusters while all other suites run. */
export async function startCounters({ first, second }: ClusterPair) {
  const started = new Map<RunningCluster, PodStatus[]>();
  for (const cluster of [first, second]) {
    const pods = ["one", "two"].map((name) => podObject({ namespace: NAMESPACE, name, script: COUNT }));
    await apply(cluster, namespaceObject(NAMESPACE), ...pods);
    await waitForPods(cluster, NAMESPACE);
    started.set(cluster, await countersOf(cluster));
  }
  const assertUnharmed = async (cluster: RunningCluster): Promise<void> => {
    for (const pod of started.get(cluster) ?? assert.fail()) await assertCountsOn(cluster, pod);
  };
  return { assertUnharmed, garbageIsCollected: delay(SIDE_BY_SIDE_MS) };
}

type Counters = Awaited<ReturnType<typeof startCounters>>;

/** A kubelet kills pods that it does not know and removes their logs: two must not see each other's. */
export function describeNeighbours(pair: ClusterPair, counters: Counters): void {
  describe("two clusters side by side for more than a minute", () => {
    it("have namespaces, addresses, cgroups and log folders of their own", () => {
      const layouts = pair.stateDirs.map(clusterLayout);
      assert.notEqual(layouts[0]?.netns, layouts[1]?.netns);
      assert.notEqual(addressesOf(pair.first).index, addressesOf(pair.second).index);
    });

    it("keep their pods in their own cgroups and their logs in their own folders", async () => {
      const clusters = [pair.first, pair.second];
      for (const [index, cluster] of clusters.entries()) {
        const foreign = clusters[1 - index]?.stateDir ?? "";
        for (const { metadata } of await countersOf(cluster)) {
          assert.ok(podCgroups(cluster.stateDir, metadata.uid).length > 0);
          assert.deepEqual(podCgroups(foreign, metadata.uid), []);
          const logged = (stateDir: string): boolean =>
            readdirSync(clusterLayout(stateDir).podLogsDir).some((name) => name.endsWith(metadata.uid));
          assert.deepEqual([logged(cluster.stateDir), logged(foreign)], [true, false]);
        }
      }
    });

    it("lose no pod, no line of a log and none of their parts", async () => {
      await counters.garbageIsCollected;
      for (const cluster of [pair.first, pair.second]) {
        await counters.assertUnharmed(cluster);
        const { components, phase } = await clusterStatus(cluster.stateDir);
        assert.equal(phase, "ready");
        assert.deepEqual(
          components.filter(({ restarts, pid }) => restarts > 0 || !pid),
          [],
        );
      }
    });

    it("end one without the other, and nothing is left of it", async () => {
      await stopCluster(pair.first.stateDir, { remove: true });
      assert.deepEqual(await leftoversOf(pair.first.stateDir), []);
      await counters.assertUnharmed(pair.second);
    });
  });
}
