import assert from "node:assert/strict";
import { globSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { machinePoolOf } from "../../src/cluster/pools.ts";
import { testCluster } from "../../src/monitoring/doctor/doctor.ts";
import { type GpuTestOptions, testGpus } from "../../src/monitoring/doctor/gpu-probe.ts";
import { buildDriver } from "../monitoring/doctor/cuda-driver.ts";
import { clusterOptions } from "./cluster-options.ts";

const gpus = { count: 2, product: "NVIDIA-L40S", memoryMiB: 46_068 };
const onFabrics = ["a", "b", "b"].map((fabric, at) => ({
  name: `${fabric}${at}`,
  gpus,
  hasRdma: true,
  labels: { fabric },
}));
clusterOptions.moreMachines = [...onFabrics, { name: "plain" }];
clusterOptions.images = ["busybox", "torch"];
const { api, cluster, core, imageOf, oracleAccount } = await import("./embedded-cluster.ts");
const { aLease, logOf, openDriver, runToEnd, sh, soon, until } = await import("./leases.ts");
const { withoutPacketFilter } = await import("./packet-filter.ts");

const onlyFirst = { "kubernetes.io/hostname": "driver" };
const options = {
  kubeconfig: oracleAccount,
  agentImage: imageOf("agent"),
  nodeSelector: onlyFirst,
  startSeconds: 180,
  callSeconds: 180,
};
const test = (more = {}) => testCluster({ ...options, ...more });
const testFirst = (more: Partial<GpuTestOptions> = {}, isSimulated = true) =>
  testGpus(
    { ...options, torchImage: imageOf("torch"), ...more },
    { id: "", host: "driver", gpus: 2, gpuModel: "H100", memoryMiB: 4096, isSimulated },
    AbortSignal.timeout(900_000),
  );

/** Changes a file of the first machine's devices until the test ends. */
function edit(t: TestContext, name: string, change: (content: Record<string, object>) => object): void {
  const path = join(cluster().stateDir, "devices", name);
  const before = readFileSync(path, "utf8");
  writeFileSync(path, JSON.stringify(change(JSON.parse(before))));
  t.after(() => writeFileSync(path, before));
}

describe("the GPUs of a pod", () => {
  it("are exactly those that it ordered, beside other pods on the same machine", async () => {
    await using driver = await openDriver({ nodeSelector: onlyFirst });
    const command = sh("ls /dev | grep -e nvidia -e infiniband; true");
    const leases = await Promise.all([1, 1, 0].map((gpus) => aLease({ resources: { gpus }, command })));
    await Promise.all(leases.map((lease) => runToEnd(driver, lease)));
    const logs = await Promise.all(leases.map((lease) => logOf(driver, lease)));
    assert.deepEqual(logs.sort(), ["", "nvidia0\n", "nvidia1\n"]);
    await Promise.all(leases.map((lease) => driver.tearDown(lease, soon())));
  });

  it("keep it from becoming ready if they are missing or faulty", async (t) => {
    for (const gpu of ["nvidia0", "nvidia1"])
      edit(t, gpu, (values) => ({ ...values, "ecc.errors.uncorrected.volatile.total": "4" }));
    for (const [runtimeClass, problem] of [
      ["", "it sees 0 of 1 GPUs"],
      [undefined, "GPU 0 has 4 uncorrected memory errors"],
    ]) {
      await using driver = await openDriver({ nodeSelector: onlyFirst, runtimeClass });
      const lease = await aLease({ resources: { gpus: 1 } });
      await driver.prepare(lease, soon());
      const { stage, message } = await until(
        driver,
        lease,
        "its agent has looked",
        (seen) => seen?.reason === "GpusFailed",
      );
      assert.deepEqual([stage, message], ["pending", `The pod's GPUs do not work: ${problem}.`]);
      await assert.rejects(driver.run(lease, lease.run, lease.parts, soon()), /not ready/);
      await driver.tearDown(lease, soon());
    }
  });

  it("come with the RDMA device, on the one fabric that the lease has", async () => {
    await using driver = await openDriver({
      rdma: { resource: "rdma/simulated", devices: 1, fabricLabel: "fabric" },
    });
    const { machines } = await driver.capacity(soon());
    const kinds = machines
      .filter(({ gpus }) => gpus > 0)
      .map(({ gpuModel, fabric, count, interconnect, cuda }) =>
        [count, gpuModel, fabric, interconnect, cuda].join(),
      );
    assert.deepEqual(kinds.sort(), ["1,H100,,,12.8", "1,L40S,a,rdma,12.8", "2,L40S,b,rdma,12.8"]);
    const pools = machines.filter(({ fabric }) => fabric === "b").map(machinePoolOf);
    const command = sh("echo $(ls /dev/infiniband) $NCCL_NET $NCCL_CUMEM_HOST_ENABLE");
    const lease = {
      ...(await aLease({ workers: 2, resources: { gpus: 2, interconnect: "rdma" }, command })),
      pools,
    };
    const { namespace } = await runToEnd(driver, lease);
    for (const rank of [0, 1]) assert.equal(await logOf(driver, lease, rank), "uverbs0 IB 0\n");
    const { items } = await core.listNamespacedPod({ namespace });
    assert.deepEqual(items.map(({ spec }) => spec?.nodeName).sort(), ["b1", "b2"]);
    await driver.tearDown(lease, soon());
  });

  const isUnlimited = /locked memory +\S+ +unlimited/.test(readFileSync("/proc/self/limits", "utf8"));
  it("keep it from becoming ready if RDMA cannot lock memory", {
    skip: isUnlimited && "this machine has no limit",
  }, async () => {
    // Only a simulated device, which is a plain file, needs none.
    for (const path of globSync(join(cluster().stateDir, "devices*/uverbs0"))) {
      rmSync(path);
      symlinkSync("/dev/null", path);
    }
    await using driver = await openDriver({
      rdma: { resource: "rdma/simulated", devices: 1 },
      userNamespaces: false,
    });
    const lease = await aLease({ resources: { gpus: 2, interconnect: "rdma", isolation: "container" } });
    await driver.prepare(lease, soon());
    const isJudged = (seen?: { stage: string; reason?: string | undefined }) =>
      seen?.reason !== undefined || seen?.stage === "ready";
    const { message } = await until(driver, lease, "its agent has looked", isJudged);
    assert.match(message ?? "", /RDMA needs unlimited locked memory, and the provider allows \d+ KiB/);
    await driver.tearDown(lease, soon());
  });
});

describe("a node's test of its cluster", () => {
  it("passes", async () =>
    assert.deepEqual(await test(), {
      failure: undefined,
      withoutUserNamespaces: undefined,
    }));

  it("fails if pods reach each other", async () => {
    const result = await withoutPacketFilter(() =>
      test({ nodeSelector: { "kubernetes.io/hostname": "plain" } }),
    );
    assert.match(result?.failure?.detail ?? "", /^A task reaches 10\.214\./);
  });

  it("runs a kernel in the market's image, unless the GPUs are simulated", async (t) => {
    assert.equal((await testFirst())?.check.detail, "A pod gets its H100");
    const without = await testFirst({ userNamespaces: false }, false);
    assert.match(without?.check.detail ?? "", /^driver: a kernel fails: libcuda\.so\.1: cannot open/);
    const hostPath = buildDriver(join(cluster().stateDir, "devices"));
    const library = { hostPath, containerPath: "/usr/lib/libcuda.so.1", options: ["ro", "bind"] };
    edit(t, "nvidia.json", (spec) => {
      const { mounts } = spec.containerEdits as { mounts: object[] };
      return { ...spec, containerEdits: { mounts: [...mounts, library] } };
    });
    const { state, check } = (await testFirst({}, false)) ?? assert.fail();
    assert.deepEqual([state, check.detail], ["passed", "A kernel runs on 2x H100"]);
  });

  it("falls back if GPUs fail only in a user namespace", async (t) => {
    const hook = {
      hookName: "createContainer",
      path: "/bin/grep",
      args: ["grep", "-q", "4294967295", "/proc/self/uid_map"],
    };
    edit(t, "nvidia.json", (spec) => ({
      ...spec,
      containerEdits: { ...spec.containerEdits, hooks: [hook] },
    }));
    const result = await testFirst();
    assert.equal(result?.state, "passed");
    assert.match(result?.withoutUserNamespaces?.detail ?? "", /gets its H100 only without a user namespace/);
  });

  it("names no RuntimeClass where there is none, and fails if pods then get no GPU", async () => {
    await api.delete("/apis/node.k8s.io/v1/runtimeclasses/nvidia", undefined, soon());
    assert.match((await testFirst({ userNamespaces: false }))?.check.detail ?? "", /it sees 0 of 2 GPUs/);
    assert.match(
      (await testFirst({ runtimeClass: "nvidia" }))?.check.detail ?? "",
      /RuntimeClass "nvidia" not found/,
    );
  });
});
