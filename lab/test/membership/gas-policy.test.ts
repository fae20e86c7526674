import assert from "node:assert/strict";
import { it } from "node:test";
import { type GasFacts, planRefill, quotaOf } from "../../src/membership/gas-policy.ts";
import type { Refill } from "../../src/membership/roster.ts";

const DAY = 86_400;
const plan = (facts: Partial<GasFacts>) =>
  planRefill({
    role: "member",
    isEmbedded: false,
    has: 0,
    founderHas: 1e9,
    quota: { used: 0, cap: 600 },
    ...facts,
  });

/** Returns on how many days of a year a key could not pay for its orders, and what it got in all. */
function playYear(kind: "member" | "node", ordersPerDay: number) {
  const refills: Refill[] = [];
  let [has, shortDays] = [0, 0];
  for (let at = 0; at < 360 * DAY; at += DAY) {
    const orders = plan({ role: kind, has, quota: quotaOf({ kind, refills }, false, at) });
    if (typeof orders === "number") {
      refills.push({ at, orders });
      has += orders;
    }
    if (has < ordersPerDay) shortDays++;
    has = Math.max(0, has - ordersPerDay);
  }
  return { shortDays, got: refills.reduce((sum, { orders }) => sum + orders, 0) };
}

it("keeps a busy member, and a node with eight constant leases, in gas for a year", () => {
  assert.equal(playYear("member", 15).shortDays, 0);
  // A lease takes 48 claims a day, and four of them cost as much as an order.
  assert.equal(playYear("node", 8 * 12).shortDays, 0);
});

it("gives a key that passes its gas on no more than the cap in each month", () => {
  assert.equal(playYear("member", 1e6).got, 12 * 600);
  assert.equal(plan({ quota: { used: 590, cap: 600 } }), 10);
  assert.equal(plan({ quota: { used: 600, cap: 600 } }), "capped");
});

it("fills a key only to a tenth of the founder's gas, and keeps a reserve", () => {
  assert.equal(plan({ role: "node", founderHas: 1_000 }), 100);
  assert.equal(plan({ role: "node", founderHas: 900, has: 100 }), "enough");
  assert.equal(plan({ founderHas: 149 }), "founder-short");
  assert.equal(plan({ founderHas: 0, has: 20 }), "enough");
});
