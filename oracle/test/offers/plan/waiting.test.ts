import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { hasCapacityForAll, type ResourceDemand } from "../../../src/offers/plan/demand.ts";
import { planWaitingLeases, type WaitingLease } from "../../../src/offers/plan/waiting.ts";
import { aMachine, tiny } from "../../task-spec.ts";

const NOW = 10_000;
const need = (gpus: number, workers = 1): ResourceDemand => ({ resources: tiny(gpus), workers });
const lease = (gpus: number, change: Partial<WaitingLease> = {}): WaitingLease => ({
  ...need(gpus),
  preparedAt: NOW,
  askedAt: NOW,
  quotedUntil: 0,
  hasPods: false,
  ...change,
});
const fates = (leases: WaitingLease[], owed: ResourceDemand[] = [], isStuck = false) => {
  const planned = planWaitingLeases(leases, { free: [aMachine()], owed, isStuck }, NOW);
  return leases.map((one) => planned.get(one));
};

describe("a waiting pod", () => {
  it("is made while its client asks for it, and there is room", () =>
    assert.deepEqual(fates([lease(4), lease(4), lease(4)]), ["hold", "hold", "yield"]));

  it("is not made if its image needs a login: that comes with the hire", () =>
    assert.deepEqual(fates([lease(8, { isPrivate: true }), lease(8)]), ["yield", "hold"]));

  it("has room for all of its lease's workers, or is not made", () =>
    assert.deepEqual(fates([lease(4, { workers: 3 }), lease(4, { workers: 2 })]), ["yield", "hold"]));

  it("keeps its room from other waiting pods", () =>
    assert.deepEqual(fates([lease(8), lease(8, { hasPods: true })]), ["yield", "hold"]));

  it("makes way for newer ones after half an hour: a balance alone holds no machine", () => {
    const held = lease(8, { hasPods: true, preparedAt: NOW - 1_801 });
    assert.deepEqual(fates([held, lease(8)]), ["yield", "hold"]);
    assert.deepEqual(fates([held]), ["hold"]);
  });

  it("makes way for a lease that was hired", () => {
    assert.deepEqual(fates([lease(8, { hasPods: true })], [need(1)]), ["yield"]);
    assert.deepEqual(fates([lease(1, { hasPods: true })], [need(1)], true), ["yield"]);
  });

  it("goes when its client was silent for a minute, unless a quote can still be used", () => {
    assert.deepEqual(fates([lease(1, { askedAt: NOW - 60, hasPods: true })]), ["hold"]);
    assert.deepEqual(fates([lease(1, { askedAt: NOW - 61, hasPods: true })]), ["forget"]);
    assert.deepEqual(fates([lease(1, { askedAt: NOW - 61, quotedUntil: NOW })]), ["hold"]);
  });

  it("is remembered for ten minutes after its last quote, because an order may come back", () => {
    const askedAt = NOW - 700;
    assert.deepEqual(fates([lease(1, { askedAt, quotedUntil: NOW - 600 })]), ["drop"]);
    assert.deepEqual(fates([lease(1, { askedAt, quotedUntil: NOW - 601 })]), ["forget"]);
  });

  it("never has more room than there is beside hired leases", async () => {
    const anyLease = fc.record({
      gpus: fc.integer({ min: 1, max: 8 }),
      hasPods: fc.boolean(),
      askedAt: fc.integer({ min: NOW - 80, max: NOW }),
    });
    const owed = fc.array(fc.integer({ min: 1, max: 4 }), { maxLength: 2 });
    await fc.assert(
      fc.property(fc.array(anyLease, { maxLength: 8 }), owed, (asked, hired) => {
        const leases = asked.map(({ gpus, ...change }) => lease(gpus, change));
        const planned = fates(
          leases,
          hired.map((gpus) => need(gpus)),
        );
        const held = leases.filter((_, index) => planned[index] === "hold");
        assert.ok(
          held.length === 0 || hasCapacityForAll([aMachine()], [...hired.map((gpus) => need(gpus)), ...held]),
        );
      }),
    );
  });
});
