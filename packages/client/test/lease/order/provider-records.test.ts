import { deepEqual, equal } from "node:assert/strict";
import { describe, it } from "node:test";
import type { Address } from "viem";
import type { RunSummary } from "../../../src/chain/runs.ts";
import { providerRecordsOf } from "../../../src/lease/order/provider-records.ts";
import { describePassedOver, rankOffers } from "../../../src/lease/order/ranking.ts";
import type { LeaseOutcome, Verdict } from "../../../src/model/lease-outcome.ts";
import type { FoundOffer } from "../../../src/model/offer.ts";
import { address } from "../../builders.ts";

const [flaky, steady] = [address(1), address(2)];
const [NOW, HOUR, DAY] = [2e9, 3_600, 86_400];

/** Runs that ended an hour apart, newest first. */
const runs = (node: Address, state: string, count: number, age: number, seconds = 1_800) =>
  Array.from({ length: count }, (_, index) => {
    const endedAt = NOW - age - index * HOUR;
    return {
      orderedAt: endedAt - seconds,
      leases: [{ taskId: node, index, node, state, endedAt }],
    } as unknown as RunSummary;
  });

function ranked(history: RunSummary[], { rate = 1_999_999n, steadyRate = 2_000_000n, duration = DAY } = {}) {
  const records = providerRecordsOf([...history, ...runs(steady, "completed", 10, DAY)], NOW);
  const offer = (provider: string, node: Address, ratePerHour: bigint): FoundOffer => ({
    provider,
    node,
    ratePerHour,
    workers: 1,
    hasImage: true,
    paid: 0n,
    record: records.get(node),
  });
  return rankOffers([offer("flaky", flaky, rate), offer("steady", steady, steadyRate)], duration);
}
const winner = (...given: Parameters<typeof ranked>) => ranked(...given)[0]?.provider;

describe("a provider's record", () => {
  it("follows the newer of two runs that ended in the same second", () => {
    const isPassedOver = (...states: string[]) =>
      providerRecordsOf(
        states.flatMap((state) => runs(flaky, state, 1, 60)),
        NOW,
      ).get(flaky)?.isPassedOver;
    deepEqual([isPassedOver("completed", "left"), isPassedOver("left", "completed")], [false, true]);
  });

  it("believes the supervisor rather than the chain, and counts each lease once", () => {
    const countsOf = (history: RunSummary[], verdict: Verdict) => {
      const seen: LeaseOutcome = { lease: `${flaky}/0`, node: flaky, verdict, at: NOW };
      const record = providerRecordsOf(history, NOW, [seen]).get(flaky);
      return [record?.failed, record?.runs];
    };
    deepEqual(countsOf(runs(flaky, "completed", 2, 60), "failed"), [1, 2]);
    deepEqual(countsOf(runs(flaky, "left", 2, 60), "excused"), [1, 1]);
    deepEqual(countsOf([], "failed"), [1, 1]);
  });
});

describe("the ranking", () => {
  const tenLost = (age = 7 * HOUR) => runs(flaky, "left", 10, age);

  it("forgets ten losses neither after six hours nor after one result, for short and long runs", () => {
    for (const duration of [300, DAY, 30 * DAY]) {
      equal(winner(tenLost(), { duration }), "steady");
      equal(winner([...runs(flaky, "completed", 1, 1_800), ...tenLost(HOUR)], { duration }), "steady");
    }
  });

  it("lets failures fade over weeks", () => {
    deepEqual(
      [1, 4, 6].map((weeks) => winner(tenLost(weeks * 7 * DAY), { rate: 1_800_000n })),
      ["steady", "steady", "flaky"],
    );
    equal(winner(tenLost(56 * DAY)), "flaky");
  });

  it("does not pay 1% more to avoid one failure in 29 days", () => {
    for (const duration of [300, 30 * DAY])
      equal(winner(runs(flaky, "left", 1, DAY, 29 * DAY), { rate: 1_980_000n, duration }), "flaky");
  });

  it("takes an unknown node at its price, and the steadier of two free ones", () => {
    equal(winner([]), "flaky");
    for (const rate of [0n, 1n]) equal(winner(tenLost(), { rate, steadyRate: rate }), "steady");
  });

  it("explains why a cheaper node was passed over, and says nothing of a dearer one", () => {
    const reasonsAt = (rate: bigint) =>
      describePassedOver({ offers: ranked(tenLost(), { rate }), hires: 1 }, DAY);
    deepEqual(reasonsAt(1_500_000n), [
      "flaky failed 10 of your 10 runs there, so lost work would add about 141% to its price",
    ]);
    deepEqual(reasonsAt(3_000_000n), []);
  });
});
