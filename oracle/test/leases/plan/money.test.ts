import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LeaseFacts } from "../../../src/leases/plan/facts.ts";
import { billingDeadlinesOf, isClaimDue } from "../../../src/leases/plan/money.ts";
import { aNode, aRun, DURATION, facts, hired, PREPAID, T0 } from "./builders.ts";

const order = { prepaid: PREPAID, duration: DURATION };
const dueAt = (given: Partial<LeaseFacts>, now: number) =>
  isClaimDue(facts({ record: aRun(), ...given }), now);

describe("a claim", () => {
  it("is due when half of the prepaid time has passed", () => {
    assert.equal(dueAt({}, T0 + PREPAID / 2 - 1), false);
    assert.equal(dueAt({}, T0 + PREPAID / 2), true);
  });

  it("is due each hour at the latest, also when everything is prepaid", () => {
    const long = { prepaid: 12 * 3600, duration: 24 * 3600 };
    assert.equal(
      billingDeadlinesOf(hired({ fundedUntil: T0 + 12 * 3600 }), { order: long, envelope: {} }).claimAt,
      T0 + 3600,
    );
    assert.equal(
      billingDeadlinesOf(hired({ fundedUntil: T0 + DURATION }), { order: order, envelope: {} }).claimAt,
      T0 + 3600,
    );
  });

  it("is not sent twice, without a result only, and not by a daemon that may not sign", () => {
    const now = T0 + PREPAID / 2;
    assert.equal(dueAt({ node: aNode({ isClaiming: true }) }, now), false);
    assert.equal(dueAt({ node: aNode({ isCompleting: true }) }, now), false);
    assert.equal(dueAt({ node: aNode({ maySign: false }) }, now), false);
    assert.equal(dueAt({ record: aRun({ left: { reason: "pod-lost" } }) }, now), false);
    assert.equal(dueAt({ chain: { kind: "unknown" } }, now), false);
  });

  it("is sent once more when the money gets short: the consumer may have added some", () => {
    const last = hired({ paidUntil: T0 + PREPAID / 2 + 100 });
    assert.equal(dueAt({ chain: last }, T0 + PREPAID - 601), false);
    assert.equal(dueAt({ chain: last }, T0 + PREPAID - 600), true);
  });
});

describe("short money", () => {
  it("causes a warning with 30 minutes left, and ends the lease with 10 minutes left", () => {
    const { warnAt, leaveAt } = billingDeadlinesOf(hired({ paidUntil: T0 + PREPAID - 600 }), {
      order: order,
      envelope: {},
    });
    assert.deepEqual([warnAt, leaveAt], [T0 + PREPAID - 1800, T0 + PREPAID - 600]);
  });

  it("leaves a long grace period, and as long again for the copy", () => {
    const terms = { order: { prepaid: 4 * 3600, duration: 12 * 3600 }, envelope: { longGrace: 1800 } };
    const funds = { paidUntil: T0 + 4 * 3600, fundedUntil: T0 + 4 * 3600, endsAt: T0 + 12 * 3600 };
    assert.equal(billingDeadlinesOf(funds, terms).leaveAt, funds.fundedUntil - 600 - 2 * 1800);
  });

  it("has shorter limits for a lease with little prepaid time", () => {
    const { claimAt, leaveAt } = billingDeadlinesOf(hired({ fundedUntil: T0 + 60 }), {
      order: { prepaid: 60, duration: DURATION },
      envelope: {},
    });
    assert.deepEqual([claimAt, leaveAt], [T0 + 30, T0 + 55]);
  });

  it("does not count if the money lasts to the planned end", () => {
    const { warnAt, leaveAt } = billingDeadlinesOf(hired({ fundedUntil: T0 + DURATION }), {
      order: order,
      envelope: {},
    });
    assert.deepEqual([warnAt, leaveAt], [undefined, undefined]);
  });
});
