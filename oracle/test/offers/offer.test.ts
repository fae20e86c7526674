import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decodeNodeOffer, type Machine } from "@dekuper/protocol";
import { buildEncodedOffer, type OfferSettings } from "../../src/offers/offer.ts";

const machine: Machine = { gpus: 0, gpuModel: "", vCpus: 64, memoryMiB: 1_024, storageMiB: 1_024, count: 2 };
const settings: OfferSettings = {
  provider: "Berlin GPU",
  rates: { gpuHour: 0n, vCpuHour: 10_000n },
  announce: [],
  isLocalNetwork: false,
  network: ["*"],
};
const listening = ["/ip4/127.0.0.1/tcp/4001/p2p/16Uiu2HAm", "/ip4/192.0.2.1/tcp/4001/p2p/16Uiu2HAm"];
const offer = (change: Partial<OfferSettings> = {}, machines: readonly Machine[] = [machine]) =>
  decodeNodeOffer(
    buildEncodedOffer({ ...settings, ...change }, { isolation: "container", machines }, listening),
  );

describe("a node's offer on chain", () => {
  it("holds name, machines, rates, and the addresses on which others can reach it", () =>
    assert.deepEqual(offer(), {
      name: "Berlin GPU",
      addresses: ["/ip4/192.0.2.1/tcp/4001"],
      isolation: "container",
      machines: [machine],
      rates: settings.rates,
    }));

  it("holds the announced addresses instead, if there are any", () =>
    assert.deepEqual(offer({ announce: ["/dns4/gpu.example/tcp/4001"] })?.addresses, [
      "/dns4/gpu.example/tcp/4001",
    ]));

  it("holds loopback addresses on a local network", () =>
    assert.equal(offer({ isLocalNetwork: true })?.addresses.length, 2));

  it("names each model's price, the lowest one in `rates`, and no GPUs without a price", () => {
    const machines = ["H100", "T4", "L4"].map((gpuModel) => ({
      ...machine,
      gpus: 2,
      gpuModel,
      cuda: "12.8",
    }));
    const found = offer(
      { rates: { gpuHour: 0n, vCpuHour: 1n, gpus: { H100: 25n, T4: 3n, V100: 2n } } },
      machines,
    );
    assert.deepEqual(found?.rates, { gpuHour: 3n, vCpuHour: 1n });
    assert.deepEqual(found?.machines, [
      { ...machines[0], gpuHour: 25n },
      { ...machines[1], gpuHour: 3n },
    ]);
  });

  it("leaves out the smallest machines that the contract has no room for", () => {
    const machines = Array.from({ length: 8 }, (_, at) => ({
      ...machine,
      gpus: 8 - at,
      gpuModel: "RTX-PRO-6000-Blackwell",
    }));
    const gpusOf = (revision: number) =>
      offer({ revision, rates: { gpuHour: 2_000_000n, vCpuHour: 1n } }, machines)?.machines.map(
        ({ gpus }) => gpus,
      );
    assert.deepEqual(gpusOf(1), [8, 7, 6, 5, 4, 3, 2]);
    assert.equal(gpusOf(2)?.length, 8);
  });

  it("is refused if the cluster has GPUs and the provider asks nothing for them", () => {
    const gpus = [machine, { ...machine, gpus: 8, gpuModel: "H100" }];
    assert.throws(() => offer({}, gpus), {
      code: "CONFIG_INVALID",
      message: /rates\.gpuHour: got 0.* 8 GPUs/,
    });
    assert.ok(offer({ rates: { gpuHour: 2_000_000n, vCpuHour: 0n } }, gpus));
  });
});
