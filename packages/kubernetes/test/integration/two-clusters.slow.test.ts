import assert from "node:assert/strict";
import { globSync, readdirSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { describe, it } from "node:test";
import { clusterLayout } from "../../src/layout.ts";
import { getJson, type PodStatus } from "./cluster-fixture.ts";
import { addressesOf, startPair } from "./cluster-pair.ts";
import { describeConnections } from "./connections.ts";
import { describeIsolation } from "./isolation.ts";
import { leftoversOf, machineChanges, machineState } from "./leftovers.ts";
import { describeNeighbours, startCounters } from "./neighbours.ts";
import { podCgroups } from "./pod-cgroup.ts";
import { describePods } from "./running-pods.ts";
import { startTenants } from "./tenants.ts";
import { describeWayOut } from "./way-out.ts";

const machine = machineState();
// One pair of clusters and one set of pods serve every suite here.
const pair = await startPair();
const [counters] = await Promise.all([startCounters(pair), startTenants(pair)]);

describe("two embedded clusters on one machine", () => {
  describePods(pair);
  describeIsolation(pair);
  describeConnections(pair);
  describeWayOut(pair);

  it("have namespaces and addresses of their own", () => {
    const layouts = pair.stateDirs.map(clusterLayout);
    assert.notEqual(layouts[0]?.netns, layouts[1]?.netns);
    assert.notEqual(addressesOf(pair.first).index, addressesOf(pair.second).index);
  });

  it("give their own programs more processor time than their pods, and than another program", () => {
    const { cgroup } = clusterLayout(pair.first.stateDir);
    const [file = ""] = globSync(`/sys/fs/cgroup/{,cpu/}${cgroup}/cpu.{shares,weight}`);
    const weightOf = (folder: string) =>
      Number(readFileSync(join(dirname(file), folder, basename(file)), "utf8"));
    for (const leaf of ["system", "runtime"]) assert.ok(weightOf(leaf) > weightOf("kubepods"));
    assert.equal(weightOf("."), 2 * (file.endsWith("shares") ? 1024 : 100));
  });

  it("keep their pods in their own cgroups and their logs in their own folders", async () => {
    const clusters = [pair.first, pair.second];
    for (const [index, cluster] of clusters.entries()) {
      const foreign = clusters[1 - index]?.stateDir ?? "";
      const { items } = await getJson<{ items: PodStatus[] }>(cluster, "pods", "-n", "tenant-a");
      assert.ok(items.length > 0);
      for (const { metadata } of items) {
        assert.ok(podCgroups(cluster.stateDir, metadata.uid).length > 0);
        assert.deepEqual(podCgroups(foreign, metadata.uid), []);
        const logged = (stateDir: string): boolean =>
          readdirSync(clusterLayout(stateDir).podLogsDir).some((name) => name.endsWith(metadata.uid));
        assert.deepEqual([logged(cluster.stateDir), logged(foreign)], [true, false]);
      }
    }
  });

  describeNeighbours(pair, counters);

  it("are gone when they are stopped, and the machine is as it was", async () => {
    await pair.stop();
    for (const stateDir of pair.stateDirs) assert.deepEqual(await leftoversOf(stateDir), []);
    assert.deepEqual(machineChanges(machine), []);
  });
});
