/** Which GPUs a node sells: the real capacity, offers and placement, with tests whose results are given. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { describeGpu, envelopeOf, type Resources } from "@dekuper/protocol";
import type { V1NodeSystemInfo } from "@kubernetes/client-node";
import type { KubeNodeJson } from "../../src/cluster/api/kubernetes-api.ts";
import { capacityOf } from "../../src/cluster/capacity.ts";
import type { GpuDevice } from "../../src/cluster/gpu-devices.ts";
import type { GpuVerdict } from "../../src/cluster/gpu-verdicts.ts";
import { podPlacementOf } from "../../src/cluster/objects/place.ts";
import { machinePoolOf } from "../../src/cluster/pools.ts";
import { checkGpus } from "../../src/monitoring/doctor/cluster-facts.ts";
import { checkLockedMemory } from "../../src/monitoring/doctor/confinement.ts";
import { withMeasurement } from "../../src/monitoring/doctor/gpu-measurement.ts";
import type { GpuFindings } from "../../src/monitoring/doctor/gpu-probe.ts";
import { parseProbeOutput, probeArguments } from "../../src/monitoring/doctor/look-around.ts";
import { failed, passed, warned } from "../../src/monitoring/doctor/report.ts";
import { GpuTests } from "../../src/monitoring/gpu-tests.ts";
import { planOffer } from "../../src/offers/plan/quote.ts";
import { aTaskSpec, tiny } from "../task-spec.ts";

const rates = { gpuHour: 100n, vCpuHour: 1n, gpus: { V100: 10n } };
const { image } = aTaskSpec();
const works: GpuFindings = { state: "passed", check: passed("GPU pod", "works") };
const broken: GpuFindings = { state: "failed", check: failed("GPU pod", "broken", "Reboot.") };
const tooOld: GpuFindings = {
  state: "passed",
  check: warned("GPU pod", "too old", "Other images."),
  unfit: { image, cuda: "13.4", needs: "compute capability 7.5 to 12.0", has: "7.0" },
};

const aMachine = (
  name: string,
  { gpus = 2, product = "H100", driver = "580", bootID = "1" } = {},
): KubeNodeJson => ({
  metadata: {
    name,
    labels: {
      "nvidia.com/gpu.product": product,
      "nvidia.com/cuda.driver-version.major": driver,
      "nvidia.com/cuda.runtime-version.major": "13",
      "nvidia.com/cuda.runtime-version.minor": "0",
    },
  },
  status: {
    nodeInfo: { bootID } as V1NodeSystemInfo,
    allocatable: {
      "nvidia.com/gpu": `${gpus}`,
      cpu: "8",
      memory: "32Gi",
      "ephemeral-storage": "99Gi",
      pods: "9",
    },
  },
});

function aNode(
  nodes: KubeNodeJson[],
  results: Record<string, GpuFindings | Promise<GpuFindings>> = {},
  cards: Record<string, GpuDevice[]> = {},
  isLocalMarket = false,
) {
  const gpuVerdicts = new Map<string, GpuVerdict>();
  const capacity = () => capacityOf(nodes, [], "container", { gpuVerdicts });
  const [tested, signal] = [[] as string[], new AbortController().signal];
  let now = 0;
  const tests = new GpuTests(
    {
      testGpus: async (machine, { isQuick }) => {
        const { host, gpus } = machine;
        if (isQuick) return { ...works, state: "untested" };
        tested.push(`${gpus} of ${host}`);
        const free = cards[host];
        if (free)
          return withMeasurement(
            works,
            { gpus: free, architecture: "amd64" },
            { ...machine, gpus: free.length },
          );
        return results[host] ?? works;
      },
      ...{ gpuVerdicts, driver: { capacity: async () => capacity() }, settings: () => ({ rates }) },
      isLocalMarket,
      ...{ clock: { now: () => now }, log: { info: () => undefined, warn: () => undefined } },
    },
    () => undefined,
  );
  const envelopeFor = (need: Partial<Resources>, other = image) => ({
    ...envelopeOf(aTaskSpec()),
    image: other,
    resources: { ...tiny(0), gpus: 1, ...need },
  });
  return {
    tests,
    offered: () => capacity().machines.map((machine) => `${machine.gpus}x ${describeGpu(machine)}`),
    pools: () => capacity().machines.map(machinePoolOf),
    /** Lets time pass, and returns the kernels that then ran. */
    async after(seconds: number, looks = 2) {
      now += seconds * 1000;
      for (let look = 0; look < looks; look++) {
        await tests.look(true, signal);
        await new Promise(setImmediate);
      }
      return tested.splice(0);
    },
    answer(need: Partial<Resources> = {}, other?: string) {
      const facts = {
        ...capacity(),
        problem: undefined,
        rates,
        owed: [],
        maxInputBytes: 2 ** 30,
        network: [],
      };
      const offer = planOffer(envelopeFor(need, other), facts);
      return "refused" in offer ? offer.refused.reason : offer.pools.map((pool) => pool.split("/")[0]).join();
    },
    avoided: (need: Partial<Resources> = {}) =>
      podPlacementOf({ taskId: "0x", index: 0, envelope: envelopeFor(need) }, nodes, {
        gpuVerdicts,
      }).terms?.[0]?.matchExpressions?.find(({ key }) => key === "kubernetes.io/hostname")?.values,
  };
}

it("a price without a GPU is a warning, and GPUs that appear are sold only after their kernel", async () => {
  const nodes: KubeNodeJson[] = [];
  const { tests, after, answer } = aNode(nodes);
  await after(0);
  assert.deepEqual(
    tests.warnings.map(({ words }) => words),
    ["GPUs have a price, but no machine for sale has one"],
  );
  assert.equal(checkGpus([], { rates }).hint, tests.warnings[0]?.hint);
  assert.equal(checkGpus([], { rates: { gpuHour: 0n, vCpuHour: 1n } }).hint, undefined);
  nodes.push(aMachine("a"));
  assert.deepEqual([answer(), answer({ gpus: 0 })], ["untested", "H100"]);
  await after(10, 1);
  assert.equal(answer(), "untested");
  assert.match(tests.warnings[0]?.words ?? "", /GPUs of a are not for sale until a kernel has run/);
  assert.deepEqual([await after(0), answer(), tests.warnings], [["2 of a"], "H100", []]);
});

it("GPUs are tested again after each change, each day, and after a consumer's pod has failed", async () => {
  const nodes = [aMachine("a")];
  const { tests, after, answer } = aNode(nodes);
  await after(0);
  for (const change of [{ driver: "590" }, { bootID: "2" }, { product: "L4" }, { gpus: 1 }]) {
    nodes[0] = aMachine("a", change);
    assert.deepEqual([answer(), (await after(10)).length], ["untested", 1], JSON.stringify(change));
  }
  assert.deepEqual([await after(86_000), await after(400)], [[], ["1 of a"]]);
  tests.doubt();
  assert.deepEqual([await after(290), await after(10)], [[], ["1 of a"]]);
});

it("pods avoid machines that have failed or still wait, and the others sell", async () => {
  const results = { b: broken, c: new Promise<GpuFindings>(() => undefined), l4: broken };
  const nodes = [aMachine("a"), aMachine("b"), aMachine("c"), aMachine("l4", { product: "L4" })];
  const { tests, after, answer, avoided } = aNode(nodes, results);
  assert.equal(avoided(), undefined, "a lease from before a restart gets its pods");
  await after(0);
  assert.deepEqual([answer({ gpuModel: "H100" }), answer({ gpuModel: "L4" })], ["H100", "test-failed"]);
  assert.equal(tests.hasFailures, true);
  assert.deepEqual([avoided(), tests.failure], [["b", "c", "l4"], undefined]);
  results.b = works;
  assert.deepEqual(
    [await after(30), avoided()],
    [
      ["2 of b", "2 of l4"],
      ["c", "l4"],
    ],
  );
  nodes.splice(0, 3);
  await after(10);
  assert.deepEqual(tests.failure, broken.check);
});

it("four machines are tested at a time", async () => {
  const names = [..."abcdef"];
  const never = Object.fromEntries(names.map((name) => [name, new Promise<GpuFindings>(() => undefined)]));
  assert.equal(
    (
      await aNode(
        names.map((name) => aMachine(name)),
        never,
      ).after(0, 6)
    ).length,
    4,
  );
});

it("a task is declined where the GPUs are too old for its image, unless it brings another torch", async () => {
  const nodes = [aMachine("old", { product: "V100" })];
  const { after, answer, avoided } = aNode(nodes, { old: tooOld });
  await after(0);
  assert.deepEqual(
    [answer(), answer({ cuda: "13.0" }), answer({ gpus: 3 })],
    ["image-unfit", "image-unfit", "gpus"],
  );
  const other = `docker.io/other@sha256:${"f".repeat(64)}`;
  assert.deepEqual(
    [answer({ cuda: "12.4" }), answer({}, other), answer({ gpus: 0 })],
    ["V100", "V100", "V100"],
  );
  nodes.push(aMachine("new"));
  await after(10);
  assert.deepEqual([answer(), answer({ gpuModel: "V100" }), avoided()], ["H100", "image-unfit", ["old"]]);
});

const aCard = (name: string, memoryMiB: number) => ({ uuid: `GPU-${crypto.randomUUID()}`, name, memoryMiB });
const [rtx, display] = [aCard("NVIDIA GeForce RTX 4090", 24_564), aCard("NVIDIA T400", 2_048)];
const aDesk = (name: string, gpus = 1) => aMachine(name, { gpus, product: "NVIDIA-GeForce-RTX-4090" });

it("the offer gets the memory that the labels lack, and leases keep their pool", async () => {
  const cards = { a: [aCard("NVIDIA B200", 183_359)] };
  const { after, answer, pools } = aNode([aMachine("a", { gpus: 1, product: "B200" })], {}, cards);
  const before = pools();
  assert.equal(answer({ gpuModel: "80GB+" }), "gpu-model");
  await after(0);
  assert.deepEqual([answer({ gpuModel: "80GB+" }), pools()], ["B200", before]);
});

it("a task gets only the cards of its compute capability, which the test measures if no label gives it", async () => {
  const labelled = aMachine("new", { gpus: 1, product: "B200" });
  Object.assign(labelled.metadata?.labels ?? {}, {
    "nvidia.com/gpu.compute.major": "10",
    "nvidia.com/gpu.compute.minor": "0",
  });
  const cards = { old: [{ ...aCard("Tesla V100-SXM2-32GB", 32_768), capability: 7 }] };
  const { after, answer } = aNode([aMachine("old", { gpus: 1, product: "V100" }), labelled], {}, cards);
  assert.equal(answer({ capability: "5.0-9.0" }), "capability");
  await after(0);
  assert.deepEqual(
    [undefined, "7.0", "7.5", "5.0-9.0", "7.5-9.0", "12.0"].map((capability) => answer({ capability })),
    ["V100", "V100", "B200", "V100", "capability", "capability"],
  );
});

it("a mislabelled machine is sold as what it has, and its owner is told", async () => {
  const { tests, after, offered, avoided } = aNode([aDesk("a"), aDesk("b")], {}, { a: [rtx], b: [display] });
  await after(0);
  assert.deepEqual(offered(), ["1x RTX-4090 24GB", "1x T400 2GB"]);
  assert.deepEqual([avoided({ gpuModel: "RTX-4090" }), avoided({ gpuModel: "T400" })], [["b"], ["a"]]);
  assert.equal(tests.warnings[0]?.words, "b is labelled RTX-4090, but has 1x T400 2GB");
});

it("mixed cards leave the offer, even if they are never free together, and return once they match", async () => {
  const cards = { a: [rtx] };
  const { tests, after, offered } = aNode([aDesk("a", 2)], {}, cards);
  await after(0);
  for (const free of [[display], [rtx], [rtx, display]]) {
    cards.a = free;
    await after(86_400);
    assert.deepEqual(offered(), []);
    assert.equal(tests.failure?.detail, "a is not for sale: it has 1x RTX-4090 24GB and 1x T400 2GB");
  }
  cards.a = [rtx, aCard(rtx.name, 23_028)]; // with ECC
  await after(30);
  assert.deepEqual([offered(), tests.failure], [["2x RTX-4090 24GB"], undefined]);
});

it("a test fails a card that is offered ten times, two sizes of one model, a slice, and another architecture", () => {
  const sizes = [aCard("NVIDIA A100-SXM4-40GB", 40_960), aCard("NVIDIA A100-SXM4-80GB", 81_920)];
  for (const [gpus, found, architecture, words] of [
    [10, [{}], "amd64", "gives only 1 to a pod that asks for 10 GPUs"],
    [2, sizes, "amd64", "has 1x A100 40GB and 1x A100 80GB"],
    [1, [{ name: "NVIDIA A100", isSlice: true }], "amd64", "has 1x slice of A100"],
    [1, [rtx], "arm64", "has the architecture arm64"],
  ] as const) {
    const result = withMeasurement(
      works,
      { gpus: found, architecture },
      { host: "a", gpus, gpuModel: "A100" },
    );
    assert.deepEqual([result.isMisdescribed, result.check.detail], [true, `a is not for sale: it ${words}`]);
  }
});

it("a local market's node sells its processors when its GPUs fail, and says why", async () => {
  const { tests, after, answer } = aNode([aMachine("a")], { a: broken }, {}, true);
  await after(0);
  assert.deepEqual([tests.failure, tests.warnings[0]?.words], [undefined, "broken"]);
  assert.deepEqual([answer(), answer({ gpus: 0 })], ["test-failed", "H100"]);
});

it("the doctor wants unlimited locked memory for RDMA", () => {
  const check = (soft: string, hard: string) =>
    checkLockedMemory(
      parseProbeOutput(`${probeArguments.limits} Max locked memory         ${soft}      ${hard}     bytes`),
    );
  assert.equal(check("65536", "unlimited").ok, true);
  assert.match(check("65536", "8388608").detail, /only 8388608 bytes/);
  assert.equal(checkLockedMemory(new Map()).ok, false);
});
