import assert from "node:assert/strict";
import { it } from "node:test";
import { PROTOCOL, type Presence } from "@dekuper/protocol";
import { zeroAddress } from "viem";
import type { MarketNode } from "../../../../packages/client/src/chain/nodes.ts";
import { anOffer } from "../../../../packages/client/test/operator.ts";
import { paymentBarsOf } from "../../../features/explorer/payment-bars.ts";
import { gpuModelsOf } from "../../../features/gpus/models.ts";
import { CONNECTING, describeSilence, updatePresence } from "../../../features/peers/listening.ts";

it("a silent node is offline only once the browser has heard other nodes for a while", () => {
  let state = CONNECTING;
  const after = (updates: number, hearsAnother: boolean): string => {
    const presence = new Map(hearsAnother ? [[zeroAddress, {} as Presence]] : []);
    for (let update = 0; update < updates; update++) state = updatePresence(state, presence);
    return describeSilence(state);
  };
  assert.equal(after(10, false), "Connecting");
  assert.equal(after(600, false), "Unknown");
  assert.equal(after(10, true), "Connecting");
  assert.equal(after(10, true), "Offline");
  assert.equal(after(1, false), "Connecting", "the browser has lost its own connection");
});

it("a model's price comes from an interruptible node only if no other node has the model", () => {
  const cheap = anOffer({ interruptible: { noticeSeconds: 60 }, rates: { gpuHour: 1n, vCpuHour: 0n } });
  const priceAt = (...offers: MarketNode["offer"][]): unknown[] => {
    const [model] = gpuModelsOf(
      offers.map((offer) => ({ offer }) as MarketNode),
      new Map(),
    );
    return [model?.from, model?.isInterruptible];
  };
  assert.deepEqual(priceAt(cheap, anOffer()), [2_800_000n, false]);
  assert.deepEqual(priceAt(cheap), [1n, true]);
});

it("simulated GPUs get their own rows, below the real ones", () => {
  const real = {
    gpus: 1,
    gpuModel: "L4",
    gpuMemoryMiB: 23_034,
    vCpus: 1,
    memoryMiB: 1,
    storageMiB: 1,
    count: 1,
  };
  const simulated = { ...real, isSimulated: true };
  const offer = anOffer({
    machines: [{ ...simulated, gpuModel: "H100", gpuMemoryMiB: 81_559 }, simulated, real],
  });
  assert.deepEqual(
    gpuModelsOf([{ offer } as MarketNode], new Map()).map(
      ({ model, isSimulated }) => `${model} ${isSimulated}`,
    ),
    ["L4 false", "H100 true", "L4 true"],
  );
});

it("a model's free GPUs and price leave out nodes of another protocol number", () => {
  const nodes = [
    { address: "0x1", offer: anOffer() },
    { address: "0x2", offer: anOffer({ rates: { gpuHour: 1n, vCpuHour: 0n } }) },
  ] as unknown as MarketNode[];
  const heard = (protocol: number) => ({ heartbeat: { protocol, freeGpus: 1 } }) as Presence;
  const [model] = gpuModelsOf(
    nodes,
    new Map(nodes.map(({ address }, at) => [address, heard(PROTOCOL - at)])),
  );
  assert.deepEqual([model?.online, model?.free, model?.from], [1, 1, 2_800_000n]);
});

it("a chart of payments loses none at the edges of its period, whatever that period's length", () => {
  const from = 1_800_000_123;
  for (const seconds of [0, 36, 3_600, 86_400, 30 * 86_400]) {
    const until = from + seconds;
    const payments = [
      { time: from, amount: 1n },
      { time: until, amount: 2n },
    ];
    const amounts = paymentBarsOf(payments, { from, until }).bars.map(({ amount }) => amount);
    assert.match(amounts.join(""), seconds === 0 ? /^3$/ : /^10{10,47}2$/);
  }
});

it("a drained node's GPUs are not free, and do not set the lowest price", () => {
  const cheap = {
    address: "0x1",
    offer: anOffer({ rates: { gpuHour: 1n, vCpuHour: 0n } }),
  } as unknown as MarketNode;
  const other = { address: "0x2", offer: anOffer() } as unknown as MarketNode;
  const heard = (health: string) => ({ heartbeat: { protocol: PROTOCOL, freeGpus: 1, health } }) as Presence;
  const presence = new Map([
    [cheap.address, heard("draining")],
    [other.address, heard("healthy")],
  ]);
  assert.partialDeepStrictEqual(gpuModelsOf([cheap, other], presence), [
    { free: 1, online: 1, from: 2_800_000n, isDraining: false },
  ]);
  assert.partialDeepStrictEqual(gpuModelsOf([cheap], presence), [{ online: 0, isDraining: true }]);
});
