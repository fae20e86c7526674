import assert from "node:assert/strict";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { lockHolder, signalProcess } from "../../../protocol/src/node/host/index.ts";
import { clusterStatus, type RunningCluster, startCluster, stopCluster } from "../../src/index.ts";
import { clusterLayout } from "../../src/layout.ts";
import { clusterProcesses } from "../../src/sweep.ts";
import { eventually } from "../processes.ts";
import {
  apply,
  assertCountsOn,
  COUNT,
  cacheDir,
  execute,
  getNode,
  getPod,
  kubectl,
  namespaceObjects,
  podObject,
  waitForPods,
} from "./cluster-fixture.ts";
import { leftoversOf, machineChanges, machineState } from "./leftovers.ts";
import { makeTestFolder } from "./test-folder.ts";

const folder = makeTestFolder();
const stateDir = join(folder, "cluster");
const layout = clusterLayout(stateDir);
const machine = machineState();
const NAMESPACE = "work";

const start = (): Promise<RunningCluster> =>
  startCluster({
    name: "lifecycle",
    stateDir,
    cacheDir,
    images: ["busybox"],
    internet: true,
    gpus: { count: 8, product: "NVIDIA-H100-80GB-HBM3", memoryMiB: 81_559 },
  });

function kill(pids: readonly (number | undefined)[]): void {
  for (const pid of pids) if (pid) signalProcess(pid, "SIGKILL");
}

/** Programs of the host that have the ports which a cluster's parts listen at. */
async function occupyPorts(): Promise<Server[]> {
  const ports = [53, 2379, 2380, 6443, 8181, 10_250, 10_257, 10_259];
  const servers = ports.map((port) => createServer().listen(port, "0.0.0.0"));
  // A port that another program has taken serves as well.
  await Promise.allSettled(servers.map((server) => once(server, "listening")));
  return servers;
}

// In the order of a cluster's life: each test goes on where the one before it ended.
describe("the life of one cluster", () => {
  let cluster: RunningCluster;
  let occupied: Server[] = [];
  before(async () => {
    occupied = await occupyPorts();
  });
  after(async () => {
    for (const server of occupied) server.close();
    await stopCluster(stateDir, { remove: true });
    rmSync(folder, { recursive: true, force: true });
  });

  const runCounter = async (): Promise<void> => {
    await apply(
      cluster,
      ...namespaceObjects(NAMESPACE),
      podObject({ namespace: NAMESPACE, name: "counter", script: COUNT, gpus: 1 }),
    );
    await waitForPods(cluster, NAMESPACE);
  };
  const pidsOf = async (...names: string[]): Promise<(number | undefined)[]> => {
    const { components } = await clusterStatus(stateDir);
    return components.filter(({ name }) => names.length === 0 || names.includes(name)).map(({ pid }) => pid);
  };

  it("starts though programs of the host hold every port that it uses", async () => {
    cluster = await start();
    const { phase, images } = await clusterStatus(stateDir);
    assert.equal(phase, "ready");
    assert.deepEqual(
      images.map((reference) => reference.replace(/@sha256:.*/, "")),
      ["localhost/pause", "localhost/agent", "localhost/busybox", "localhost/node"],
    );
    const { labels } = (await getNode(cluster)).metadata;
    assert.equal(labels["nvidia.com/gpu.product"], "NVIDIA-H100-80GB-HBM3");
    assert.equal(labels["nvidia.com/gpu.memory"], "81559");
  });

  it("refuses a second start and names the holder", async () => {
    const holder = lockHolder(layout.supervisorLock)?.pid;
    await assert.rejects(start(), {
      code: "CLUSTER_RUNS",
      message: new RegExp(`${stateDir}.*pid ${holder}`),
    });
    assert.equal(lockHolder(layout.supervisorLock)?.pid, holder);
    await runCounter();
  });

  for (const killed of [
    ["kubelet", "containerd"],
    ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "coredns"],
  ]) {
    it(`starts ${killed.join(", ")} again when they are killed, and the pod notices nothing`, async () => {
      const pod = await getPod(cluster, NAMESPACE, "counter");
      const before = await pidsOf(...killed);
      kill(before);
      await eventually("new processes", async () => {
        const now = await pidsOf(...killed);
        return now.every((pid) => pid !== undefined && !before.includes(pid));
      });
      await eventually("a command in the pod", async () => {
        return (await execute(cluster, NAMESPACE, "counter", "echo here")) === "here\n";
      });
      await eventually("the node's GPUs", async () => {
        const { status } = await getNode(cluster);
        const ready = status.conditions.find(({ type }) => type === "Ready");
        return ready?.status === "True" && status.allocatable["nvidia.com/gpu"] === "8";
      });
      await assertCountsOn(cluster, pod);
    });
  }

  it("lets new pods run after that", async () => {
    await apply(cluster, podObject({ namespace: NAMESPACE, name: "later", script: "exec sleep 3600" }));
    await waitForPods(cluster, NAMESPACE);
  });

  it("is stopped without its supervisor, and leaves nothing", async () => {
    kill([lockHolder(layout.supervisorLock)?.pid]);
    await eventually("the supervisor's end", async () => !lockHolder(layout.supervisorLock));
    assert.equal((await clusterStatus(stateDir)).phase, "abandoned");
    await stopCluster(stateDir);
    assert.deepEqual(await leftoversOf(stateDir), []);
    assert.equal((await clusterStatus(stateDir)).phase, "stopped");
  });

  it("stops twice as well as once", async () => {
    await stopCluster(stateDir);
    assert.equal((await clusterStatus(stateDir)).phase, "stopped");
  });

  it("comes back with its objects and images", async () => {
    cluster = await start();
    await kubectl(cluster, ["get", "namespace", NAMESPACE]);
    await kubectl(cluster, ["delete", "pods", "-n", NAMESPACE, "--all"]);
    await runCounter();
  });

  it("comes back after everything of it was killed at once", async () => {
    kill(clusterProcesses(layout));
    await eventually("the end of all", async () => !lockHolder(layout.supervisorLock));
    cluster = await start();
    await kubectl(cluster, ["delete", "pods", "-n", NAMESPACE, "--all"]);
    await runCounter();
  });

  it("is removed whole, and the machine is as it was", async () => {
    await stopCluster(stateDir, { remove: true });
    assert.deepEqual(await leftoversOf(stateDir), []);
    assert.deepEqual(machineChanges(machine), []);
    assert.equal((await clusterStatus(stateDir)).phase, "none");
  });

  it("may be stopped where none ever was", async () => {
    await stopCluster(join(folder, "never"), { remove: true });
    assert.deepEqual(await leftoversOf(join(folder, "never")), []);
  });
});
