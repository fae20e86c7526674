import assert from "node:assert/strict";
import { it } from "node:test";
import type { AttemptTime, RunStatus } from "@dekuper/protocol";
import { describePace, paceOf } from "../../../src/run/read/pace.ts";
import type { RunRecord } from "../../../src/run/record.ts";

const NOW = 1_800_000_000;
const token = { symbol: "dUSD", decimals: 6 };
/** Ten hours from the end. */
const measured = { step: 2_000, total: 20_000, at: NOW, secondsPerStep: 2, longestGap: 20 };
const first = { attempt: 1, from: 0, pace: measured };
const statusWith = (...attempts: AttemptTime[]): RunStatus => ({
  phase: "running",
  attempt: attempts.length,
  workers: ["running"],
  attempts,
});
const reporting = (change: Partial<AttemptTime["pace"]>) => [
  statusWith({ ...first, pace: { ...measured, ...change } }),
];
const recordWith = (budget: bigint, more = {}) =>
  ({ budget: { amount: `${budget}` }, wishes: [], ...more }) as unknown as RunRecord;

type Inputs = Parameters<typeof paceOf>[0];
function forecast(change: Partial<Inputs["run"]> = {}, statuses: Inputs["statuses"] = [statusWith(first)]) {
  const run = {
    phase: "running" as const,
    ratePerHour: 3_600_000n,
    cost: 5_000_000n,
    atMost: 24_000_000n,
    timeLimitAt: NOW + 18_000,
    ...change,
  };
  const pace = paceOf({ run, statuses, now: NOW });
  return pace && { ...pace, ...describePace(pace, token) };
}

it("gives the pace, its cost and the end, without a warning while the limits suffice", () => {
  const { fields, warning, endsAt } = forecast({ timeLimitAt: NOW + 36_000 }) ?? assert.fail();
  assert.deepEqual(Object.fromEntries(fields), {
    progress: "step 2,000 of 20,000",
    pace: "2s per step, 2.00 dUSD per 1,000 steps",
    "expected end": "in about 10h, for 41.00 dUSD in total",
  });
  assert.deepEqual([endsAt, warning], [NOW + 36_000, undefined]);
});

it("warns of the time limit and the budget, until the run is extended as suggested", () => {
  const { warning, overrun } = forecast({ record: recordWith(30_000_000n) }) ?? assert.fail();
  assert.equal(
    warning,
    "At this pace, the time limit ends the run near step 11,000 of 20,000, and finishing costs more than the budget of 30.00 dUSD. To finish, extend it by 8h 22m, which raises the budget to 54.12 dUSD.",
  );
  const record = recordWith(30_000_000n, {
    wishes: [{ kind: "extend", budget: `${overrun?.raisedBudget}` }],
  });
  assert.equal(
    forecast({ record, timeLimitAt: NOW + 18_000 + (overrun?.extendSeconds ?? 0) })?.warning,
    undefined,
  );
});

it("suggests no extension beyond 30 days, a provider's longest run, or a controller's access to its bucket", () => {
  const record = recordWith(10n ** 9n, { managedBucket: { until: NOW + 30_000 } });
  for (const pace of [
    forecast({}, reporting({ total: 2_000_000 })),
    forecast({ record }),
    forecast({}, [statusWith(first), { ...statusWith(), extendableSeconds: 17_000 }]),
  ]) {
    assert.equal(pace?.overrun?.extendSeconds, undefined);
    assert.match(pace?.warning ?? "", /resume the run/);
  }
});

for (const [reason, change] of Object.entries({
  "no-total": { total: undefined },
  "per-epoch": { isPerEpoch: true, total: 3_000 },
  stalled: { at: NOW - 101 },
  finished: { step: 20_000 },
  "too-far": { total: 2 ** 53 - 1 },
}))
  it(`calls the end unknown: ${reason}`, () => {
    const pace = forecast({}, reporting(change));
    assert.deepEqual([pace?.unknownEnd, pace?.endsAt, pace?.warning], [reason, undefined, undefined]);
  });

it("warns if even the current epoch outlasts the time limit", () => {
  assert.match(forecast({}, reporting({ isPerEpoch: true }))?.warning ?? "", /To finish this epoch, extend/);
});

it("gives only the pace of a run that has ended or is moving", () => {
  for (const pace of [forecast({ phase: "moving" }), forecast({}, [statusWith({ ...first, to: NOW })])])
    assert.deepEqual(
      [pace?.fields.map(([label]) => label), pace?.warning],
      [["progress", "pace"], undefined],
    );
});

it("ignores the attempt before a restart, and a kept machine's previous run", () => {
  assert.equal(forecast({}, [statusWith(first, { attempt: 2, from: NOW })]), undefined);
  assert.equal(forecast({}, [{ ...statusWith(first), attempt: 0 }]), undefined);
});

it("takes the report of whichever provider knows most", () => {
  assert.equal(
    forecast({}, [undefined, ...reporting({ total: undefined }), statusWith(first)])?.secondsLeft,
    36_000,
  );
});
