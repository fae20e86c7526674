import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { bytesToHex, stringToHex } from "viem";
import {
  costOf,
  decodeNodeOffer,
  encodeNodeOffer,
  type Machine,
  misfitOf,
  type NodeOffer,
  type Resources,
  rateOf,
  refusalWords,
  worth,
} from "../../src/index.ts";
import { refusalMessage } from "../../src/wire/refusals.ts";
import { spec } from "../builders.ts";

const machine: Machine = {
  gpus: 4,
  gpuModel: "H100",
  vCpus: 16,
  memoryMiB: 65_536,
  storageMiB: 102_400,
  count: 2,
};
const small: Machine = { gpus: 0, gpuModel: "", vCpus: 64, memoryMiB: 4_096, storageMiB: 1_024, count: 1 };
const offer: NodeOffer = {
  name: "gpu.farm",
  addresses: ["/dns4/gpu.farm/tcp/443/tls/ws"],
  region: "Berlin, DE",
  isolation: "user-namespace",
  machines: [machine, small],
  rates: { gpuHour: 2_000_000n, vCpuHour: 50_000n },
};

describe("the price of a lease", () => {
  it("is that of all workers' GPUs and vCPUs, and never zero", () => {
    assert.equal(rateOf(offer.rates, { gpus: 2, vCpus: 4 }, 1), 4_200_000n);
    assert.equal(rateOf(offer.rates, { gpus: 2, vCpus: 4 }, 8), 33_600_000n);
    assert.equal(rateOf({ gpuHour: 0n, vCpuHour: 0n }, { gpus: 1, vCpus: 1 }, 2), 1n);
  });

  it("adds up exactly, however its time is cut, and never exceeds what was said before", async () => {
    const time = fc.nat(2 ** 32 - 1);
    await fc.assert(
      fc.property(fc.bigInt(0n, 2n ** 96n), fc.tuple(time, time, time), (rate, times) => {
        const [from, middle, until] = times.toSorted((left, right) => left - right) as [
          number,
          number,
          number,
        ];
        const whole = worth(rate, from, until);
        assert.equal(worth(rate, from, middle) + worth(rate, middle, until), whole);
        assert.ok(whole <= costOf(rate, until - from));
      }),
      { seed: 22 },
    );
  });
});

describe("what fits on a node", () => {
  const misfit = (change: Partial<Resources>, workers = 1) =>
    misfitOf({ ...spec.resources, ...change }, workers, offer);

  it("fits on one of its machines, not on the sum of them", () => {
    assert.equal(misfit({ gpus: 4, gpuModel: "H100", vCpus: 16 }), undefined);
    assert.equal(misfit({ gpus: 0, vCpus: 64 }), undefined);
    assert.deepEqual(misfit({ gpus: 1, vCpus: 17 }), { reason: "vcpus", needs: "17", has: "16" });
  });

  it("has room for all workers, several of them on one machine", () => {
    assert.equal(misfit({ gpus: 2, gpuModel: "H100" }, 4), undefined);
    assert.deepEqual(misfit({ gpus: 2, gpuModel: "H100" }, 5), { reason: "workers", needs: "5", has: "4" });
    assert.equal(misfit({ gpus: 0, vCpus: 16, storageMiB: 256 }, 6), undefined);
  });

  it("names a GPU's memory as it is sold", () => {
    const named = [81_559, 46_068, 24_564, 15_360].map((gpuMemoryMiB) => {
      const machines = offer.machines.map((machine) => ({ ...machine, gpuMemoryMiB }));
      return misfitOf({ ...spec.resources, gpuModel: "A100" }, 1, { ...offer, machines })?.has;
    });
    assert.deepEqual(named, ["H100 80GB", "H100 48GB", "H100 24GB", "H100 16GB"]);
  });

  it("is explained by the machine that comes closest", () => {
    assert.deepEqual(misfit({ gpus: 8 }), { reason: "gpus", needs: "8", has: "4" });
    assert.deepEqual(misfit({ gpuModel: "A100" }), { reason: "gpu-model", needs: "A100", has: "H100" });
    assert.deepEqual(misfit({ gpus: 1, gpuModel: "24GB+" }), {
      reason: "gpu-model",
      needs: "24GB+",
      has: "H100",
    });
    assert.deepEqual(misfit({ isolation: "tee" }), {
      reason: "isolation",
      needs: "tee",
      has: "user-namespace",
    });
    assert.equal(
      refusalWords(misfit({ gpus: 8 }) ?? { reason: "" }),
      "needs 8 GPUs, its largest machine has 4",
    );
    assert.match(refusalWords({ reason: "gpus", needs: "1", has: "0" }), /^needs 1 GPU,/);
  });
});

describe("a node's offer on chain", () => {
  it("is read back, without what a later version may add", () => {
    assert.deepEqual(decodeNodeOffer(encodeNodeOffer(offer)), offer);
    const later = stringToHex(`{"color":"red",${Buffer.from(encodeNodeOffer(offer).slice(4), "hex")}`);
    assert.deepEqual(decodeNodeOffer(later), offer);
  });

  it("is undefined if it is anything else", async () => {
    const control = stringToHex(
      JSON.stringify({ ...offer, name: "\u001b[2J", rates: { gpuHour: "1", vCpuHour: "1" } }),
    );
    for (const bytes of ["0x", "0xff", stringToHex("{}"), control] as const)
      assert.equal(decodeNodeOffer(bytes), undefined);
    await fc.assert(
      fc.property(fc.uint8Array(), (bytes) => decodeNodeOffer(bytesToHex(bytes)) === undefined),
      { seed: 22 },
    );
  });

  it("is refused if it is longer than the registry takes", () => {
    const addresses = Array.from({ length: 8 }, () => `/dns4/${"a".repeat(200)}/tcp/1`);
    assert.throws(() => encodeNodeOffer({ ...offer, addresses }), { code: "CONFIG_INVALID" });
  });
});

it("shows an unknown refusal as it is, even if every object has a member of that name", () =>
  assert.equal(refusalWords({ reason: "constructor" }), "constructor"));

it("shows the amounts of a refusal in tokens, and leaves other text as it is", () => {
  const refusal = { reason: "balance", has: "1533333", needs: "1700000" };
  assert.match(`${refusalMessage(refusal, "dUSD")}`, /is 1\.533333 dUSD, .* costs 1\.7 dUSD$/);
  assert.match(refusalWords({ ...refusal, has: "little" }), /is little, .* costs 1\.7$/);
});
