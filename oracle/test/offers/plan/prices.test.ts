import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Envelope, envelopeOf, lowestRateOf, type Resources } from "@dekuper/protocol";
import * as fc from "fast-check";
import { type ClusterMachine, machinePoolOf } from "../../../src/cluster/pools.ts";
import { getsControllerSlot } from "../../../src/offers/plan/controller-slots.ts";
import { gpuHourlyPrice, withGpuPrices } from "../../../src/offers/plan/prices.ts";
import { type OfferContext, planOffer } from "../../../src/offers/plan/quote.ts";
import { aTaskSpec, tiny } from "../../task-spec.ts";

const size = { vCpus: 64, memoryMiB: 8_000, storageMiB: 8_000, count: 1 };
const h100: ClusterMachine = { ...size, gpus: 8, gpuModel: "H100", cuda: "12.10" };
const t4: ClusterMachine = { ...size, gpus: 2, gpuModel: "T4", cuda: "12.4" };
const plain: ClusterMachine = { ...size, gpus: 0, gpuModel: "" };
const rates = { gpuHour: 0n, vCpuHour: 1n, gpus: { H100: 1_000n, T4: 100n } };

/** Returns the rate and the pools' models, or the reason of the refusal. */
function answer(
  need: Partial<Resources & Pick<Envelope, "workers">>,
  machines: readonly ClusterMachine[],
  change: Partial<OfferContext> = {},
  only?: string[],
) {
  const { workers = 1, ...resources } = need;
  const envelope = {
    ...envelopeOf(aTaskSpec()),
    workers,
    duration: 3_600,
    resources: { ...tiny(0), ...resources },
  };
  const facts = {
    problem: undefined,
    rates,
    isolation: "container",
    owed: [],
    maxInputBytes: 0,
    network: [],
  } as const;
  const offer = planOffer(envelope, { ...facts, machines, free: machines, ...change }, only);
  return "refused" in offer ? offer.refused.reason : [Number(offer.ratePerHour), ...offer.pools];
}
const [H100, T4, PLAIN] = [h100, t4, plain].map(machinePoolOf) as [string, string, string];

describe("the price of a worker", () => {
  it("is that of the largest share that it takes of a machine, and of its vCPUs", () => {
    assert.deepEqual(answer({ gpus: 1, vCpus: 8, memoryMiB: 1_000 }, [h100]), [1_008, H100]);
    assert.deepEqual(answer({ gpus: 1, memoryMiB: 4_000 }, [h100]), [4_001, H100]);
    assert.deepEqual(answer({ memoryMiB: 8_000 }, [h100]), [8_001, H100]);
    assert.deepEqual(answer({ vCpus: 32 }, [h100]), [4_032, H100]);
    assert.deepEqual(answer({ storageMiB: 2_000, workers: 2 }, [h100]), [4_002, H100]);
    assert.deepEqual(answer({ memoryMiB: 8_000 }, [plain]), [1, PLAIN]);
  });

  it("lets no tasks fill a machine for less than its GPUs cost", async () => {
    const kinds = fc.constantFrom("vCpus", "memoryMiB", "storageMiB" as const);
    await fc.assert(
      fc.property(kinds, fc.constantFrom(1, 2, 4, 8, 16, 32), (kind, workers) => {
        const [rate] = answer({ [kind]: size[kind] / workers, workers }, [h100]);
        assert.ok(Number(rate) >= 8_000);
      }),
    );
  });

  it("is that of the cheapest machines that are free, and its pods stay on those", () => {
    const all = [h100, t4, plain];
    assert.deepEqual(answer({}, all), [1, PLAIN]);
    assert.deepEqual(answer({ gpus: 1 }, all), [101, T4]);
    assert.deepEqual(answer({ gpus: 1, gpuModel: "H100" }, all), [1_001, H100]);
    assert.deepEqual(answer({ gpus: 1, workers: 3 }, all), [3_003, H100]);
    assert.deepEqual(answer({ gpus: 1, workers: 10 }, all), [10_010, T4, H100]);
    const owed = [{ resources: tiny(2), workers: 1, pools: [T4] }];
    assert.deepEqual(answer({ gpus: 1 }, all, { owed }), [1_001, H100]);
    assert.equal(answer({ gpus: 1 }, all, { owed }, [T4]), "busy", "its pods wait at the cheaper ones");
    assert.deepEqual(answer({ gpus: 1 }, all, {}, [H100]), [1_001, H100]);
  });

  it("is that of the dearest machine of a model, because the scheduler may take any", () =>
    assert.deepEqual(answer({ gpus: 1, memoryMiB: 1_000 }, [h100, { ...h100, memoryMiB: 2_000 }]), [
      4_001,
      H100,
    ]));

  it("follows from the offer on the chain, and from an offer of release 0.1.0 as it did there", () => {
    const need = { ...tiny(1), memoryMiB: 8_000 };
    assert.equal(lowestRateOf({ rates, machines: withGpuPrices([h100, t4], rates) }, need, 2), 402n);
    assert.equal(lowestRateOf({ rates: { ...rates, gpuHour: 7n }, machines: [h100] }, need, 2), 16n);
  });

  it("takes the fullest name, then the name on the labels, then the memory, also for a GPU that is sold by name only", () => {
    const kind = {
      gpuModel: "B300-AC",
      gpuMemoryMiB: 275_040,
      isByNameOnly: true,
      labelled: { gpuModel: "B200" },
    };
    const entries = ["80GB+", "B200", "B300", "B300 200GB+", "B300-AC"].map(
      (model, at) => [model, BigInt(at + 1)] as const,
    );
    for (let count = 0; count <= entries.length; count++)
      for (const some of [entries.slice(0, count), entries.slice(0, count).reverse()])
        assert.equal(
          gpuHourlyPrice(kind, { gpuHour: 0n, vCpuHour: 0n, gpus: Object.fromEntries(some) }),
          BigInt(count),
        );
  });

  it("takes the entry that names model and memory first, and sells nothing without one", () => {
    const list = { gpuHour: 1n, vCpuHour: 0n, gpus: { "40GB+": 2n, A100: 3n, "A100 80GB+": 4n } };
    const of = (gpuModel: string, gpuMemoryMiB: number) => gpuHourlyPrice({ gpuModel, gpuMemoryMiB }, list);
    assert.deepEqual(
      [of("T4", 15_360), of("L40S", 46_068), of("A100", 40_960), of("A100", 81_920)],
      [1n, 2n, 3n, 4n],
    );
    assert.equal(answer({ gpus: 1 }, [{ ...t4, gpuModel: "L4" }, plain]), "gpus");
  });
});

describe("a task's other wishes", () => {
  it("name a CUDA version, which counts as numbers", () => {
    assert.deepEqual(answer({ gpus: 1, cuda: "12.4" }, [h100, t4]), [101, T4]);
    assert.deepEqual(answer({ gpus: 1, cuda: "12.8" }, [h100, t4]), [1_001, H100]);
    assert.equal(answer({ gpus: 1, cuda: "13.0" }, [h100, t4]), "cuda");
    assert.equal(answer({ gpus: 1, cuda: "11.0" }, [{ ...t4, cuda: undefined }]), "cuda");
  });

  it("get RDMA only with whole machines of one fabric", () => {
    const on = (fabric: string, count = 1) => ({ ...h100, interconnect: "rdma", fabric, count });
    const request = { gpus: 8, interconnect: "rdma", workers: 2 };
    assert.deepEqual(answer(request, [on("a"), on("b", 2)]), [16_002, machinePoolOf(on("b"))]);
    assert.equal(answer(request, [on("a"), on("b")]), "workers");
    assert.equal(answer(request, [on("a", 2)], { owed: [{ resources: tiny(1), workers: 1 }] }), "busy");
    assert.equal(answer({ ...request, gpus: 4 }, [on("a", 2)]), "whole-machine");
    assert.equal(answer(request, [{ ...h100, count: 2 }]), "interconnect");
  });

  it("last no longer than the owner allows", () => {
    assert.deepEqual(answer({}, [plain], { maxDuration: 3_600 }), [1, PLAIN]);
    assert.equal(answer({}, [plain], { maxDuration: 3_599 }), "too-long");
  });
});

describe("a controller of managed runs", () => {
  const controller = { ...envelopeOf(aTaskSpec()), workers: 1, resources: tiny(0) };
  const slots = { count: 2, image: controller.image };

  it("pays only for its vCPU if it has a slot", () => {
    assert.deepEqual(answer({ memoryMiB: 1_000 }, [h100], { hasControllerSlot: true }), [1, H100]);
    assert.deepEqual(answer({ memoryMiB: 1_000 }, [h100]), [1_001, H100]);
  });

  it("shares the slots with the controllers of a lab's earlier and later images", () => {
    const ofLab = (digit: string) => ({
      ...controller,
      image: `lab.dekuper.internal/dekuper@sha256:${digit.repeat(64)}`,
    });
    const own = { ...slots, image: ofLab("1").image };
    const others = [..."13131313"].map(ofLab); // four of a lab's controllers share each slot
    assert.ok(getsControllerSlot(ofLab("2"), own, () => others.slice(1)));
    assert.ok(!getsControllerSlot(ofLab("2"), own, () => others));
  });

  it("gets no slot if it is large, has another image, or all are taken", () => {
    const larger = [{ gpus: 1 }, { vCpus: 2 }, { memoryMiB: 2_049 }, { storageMiB: 16_385 }];
    const changes = [
      { workers: 2 },
      { image: "other" },
      ...larger.map((size) => ({ resources: { ...tiny(0), ...size } })),
    ];
    const others = changes.map((change) => ({ ...controller, ...change }));
    assert.deepEqual(
      others.filter((other) => getsControllerSlot(other, slots)),
      [],
    );
    assert.ok(getsControllerSlot(controller, slots, () => [controller, ...others]));
    assert.ok(!getsControllerSlot(controller, slots, () => [controller, controller]));
  });
});
