import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Envelope, envelopeOf, isPassing } from "@dekuper/protocol";
import * as fc from "fast-check";
import { hasCapacityForAll, type ResourceDemand } from "../../../src/offers/plan/demand.ts";
import { expectedCapacityAt } from "../../../src/offers/plan/expected-capacity.ts";
import {
  checkOrderTerms,
  chooseNonceSlot,
  type LiveQuote,
  type OfferContext,
  planOffer,
} from "../../../src/offers/plan/quote.ts";
import { aMachine, aTaskSpec, tiny } from "../../task-spec.ts";

const need = (gpus: number, workers = 1): ResourceDemand => ({ resources: tiny(gpus), workers });
const envelope = (change: Partial<Envelope> = {}): Envelope => ({
  ...envelopeOf(aTaskSpec()),
  ...need(1),
  ...change,
});
const node = (change: Partial<OfferContext> = {}): OfferContext => ({
  problem: undefined,
  rates: { gpuHour: 2_000_000n, vCpuHour: 10_000n },
  isolation: "container",
  machines: [aMachine()],
  free: [aMachine()],
  owed: [],
  maxInputBytes: 1_000,
  network: ["*"],
  ...change,
});

it("a busy node expects room when enough leases have ended, and not if the owner has the rest", () => {
  const free = (gpus: number) => [{ ...aMachine(), gpus }];
  const expiries = [1, 3, 7].map((gpus, at) => ({ at: 100 * (at + 1), free: () => free(gpus) }));
  const roomAt = (gpus: number) =>
    expectedCapacityAt(envelope(need(gpus)), { ...node({ free: free(0) }), expiries });
  assert.deepEqual([1, 2, 3, 4, 8].map(roomAt), [100, 200, 200, 300, undefined]);
});

describe("an offer", () => {
  const reasonOf = (need: Partial<Envelope>, change: Partial<OfferContext> = {}) => {
    const offer = planOffer(envelope(need), node(change));
    return "refused" in offer ? offer.refused.reason : undefined;
  };

  it("asks the provider's rates for what the task needs", () => {
    const offer = planOffer(envelope({ resources: tiny(2, 3) }), node());
    assert.deepEqual(offer, { workers: 1, ratePerHour: 4_030_000n, pools: ["H100//"] });
    const four = planOffer(envelope({ resources: tiny(2, 3), workers: 4 }), node());
    assert.deepEqual(four, { workers: 4, ratePerHour: 4n * 4_030_000n, pools: ["H100//"] });
  });

  it("is refused only for now while no machine is ready, as after a kubelet's restart", () => {
    const reason = reasonOf({}, { machines: [], free: [] }) ?? "";
    assert.equal(reason, "no-machines");
    assert.ok(isPassing({ reason }));
  });

  it("is for as many workers as are free, if the task can do with fewer", () => {
    const workersOf = (minWorkers: number, change: Partial<OfferContext>) => {
      const offer = planOffer(envelope({ ...need(1, 8), minWorkers }), node(change));
      return "refused" in offer ? offer.refused.reason : offer.workers;
    };
    assert.equal(workersOf(2, {}), 8);
    assert.equal(workersOf(2, { owed: [need(3)] }), 5);
    assert.equal(workersOf(5, { owed: [need(3)] }), 5);
    assert.equal(workersOf(6, { owed: [need(3)] }), "busy");
    assert.equal(workersOf(2, { machines: [aMachine(1)] }), "workers");
  });

  it("is for workers that each fit on one machine, not for the sum of the machines", () => {
    const machines = [aMachine(4), aMachine(4)];
    assert.equal(reasonOf({ resources: tiny(8) }, { machines, free: machines }), "gpus");
    assert.equal(reasonOf(need(4, 2), { machines, free: machines }), undefined);
    assert.equal(reasonOf(need(4, 3), { machines, free: machines }), "workers");
    const four = [aMachine(4, 4)];
    assert.equal(reasonOf(need(1, 16), { machines: four, free: four }), undefined);
  });

  it("is refused as busy while other leases hold the room", () => {
    assert.equal(reasonOf({ resources: tiny(8) }, { free: [aMachine(4)] }), "busy");
    assert.equal(reasonOf(need(1, 8), { free: [aMachine(4), aMachine(3)] }), "busy");
    assert.equal(reasonOf({ resources: tiny(8) }, { owed: [need(1)] }), "busy");
  });

  it("is refused with the node's problem, or inputs that are too large", () => {
    assert.equal(reasonOf({}, { problem: "stopping" }), "stopping");
    assert.equal(reasonOf({ inputBytes: 1_001 }), "inputs-too-large");
    assert.equal(reasonOf({ inputBytes: 2 ** 50 }), "inputs-exceed-storage");
  });
});

describe("the terms of an order", () => {
  const problem = (duration: number, prepaid: number, free = 10_000_000n) =>
    checkOrderTerms({ duration, prepaid }, { duration: 3_600 }, 3_600_000n, free)?.reason;

  it("are an hour prepaid, or the whole duration if that is shorter", () => {
    assert.equal(problem(4_200, 3_600), undefined);
    assert.equal(problem(4_200, 3_599), "prepaid");
    assert.equal(problem(4_200, 0), "prepaid");
    const short = checkOrderTerms({ duration: 660, prepaid: 660 }, { duration: 60 }, 1n, 1n);
    assert.equal(short, undefined);
  });

  it("leave time to hand over the result", () => assert.equal(problem(4_199, 3_600), "duration"));

  it("need a balance that covers the prepaid time", () => {
    assert.equal(problem(4_200, 3_600, 3_600_000n), undefined);
    assert.equal(problem(4_200, 3_600, 3_599_999n), "balance");
    assert.equal(problem(40_000, 36_000, 35_999_999n), "balance");
  });
});

describe("the slot of a quote", () => {
  const free = [aMachine(8)];
  const quote = (slot: bigint, gpus: number): LiveQuote => ({ slot, ...need(gpus) });
  const slotOf = (gpus: number, ...quotes: LiveQuote[]) =>
    chooseNonceSlot(need(gpus), { free, owed: [] }, quotes);

  it("is its own while it fits beside the others", () => {
    assert.equal(slotOf(4), 0n);
    assert.equal(slotOf(4, quote(0n, 4)), 1n);
    assert.equal(slotOf(2, quote(0n, 4), quote(2n, 2)), 1n);
  });

  it("is that of a quote whose room is enough, if it does not fit beside all", () => {
    assert.equal(slotOf(4, quote(0n, 2), quote(1n, 6)), 1n);
    assert.equal(slotOf(8, quote(5n, 4)), 5n);
  });

  it("is its own if no other's room is enough", () =>
    assert.equal(slotOf(8, quote(0n, 4), quote(1n, 4)), 2n));

  it("lets all hires fit, whichever quotes are used, unless a quote needs the room of two", async () => {
    const sizes = fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 1, maxLength: 12 });
    await fc.assert(
      fc.property(sizes, fc.iterator(fc.nat(11), { minLength: Number.POSITIVE_INFINITY }), (asked, picks) => {
        const quotes: LiveQuote[] = [];
        for (const gpus of asked) {
          const slot = slotOf(gpus, ...quotes);
          const isNew = quotes.every((other) => other.slot !== slot);
          const beside = [...quotes, quote(slot, gpus)];
          if (isNew && !hasCapacityForAll(free, largestOfSlots(beside))) return; // the room of two
          quotes.push(quote(slot, gpus));
        }
        const hired = new Map<bigint, ResourceDemand>();
        for (const pick of picks) {
          const used = quotes[pick % quotes.length];
          if (used !== undefined && !hired.has(used.slot)) hired.set(used.slot, used);
          if (hired.size === new Set(quotes.map(({ slot }) => slot)).size) break;
        }
        assert.ok(hasCapacityForAll(free, [...hired.values()]));
      }),
    );
  });
});

function largestOfSlots(quotes: readonly LiveQuote[]): ResourceDemand[] {
  const slots = new Map<bigint, ResourceDemand>();
  for (const quote of quotes)
    if (quote.resources.gpus > (slots.get(quote.slot)?.resources.gpus ?? 0)) slots.set(quote.slot, quote);
  return [...slots.values()];
}
