import assert from "node:assert/strict";
import { it } from "node:test";
import { describeRanks, type Standstill } from "@dekuper/protocol";
import {
  canRestart,
  findHang,
  type HangFacts,
  standstillOf,
  stepWaitOf,
} from "../../../src/leases/hang/rules.ts";

const REDUCE = "train.py:88, in all_reduce";
const LOAD = "data.py:41, in __getitem__";
const at = (place: string, ...ranks: number[]) => ({ place, ranks });

/** Two ranks that have certainly been waiting, ever since their last step. */
const blocked = (seconds: number, more: Partial<Standstill> = {}): Standstill => ({
  ...{ seconds, quietSeconds: seconds, blockedSeconds: seconds, longestSeconds: 0 },
  places: [at(REDUCE, 0, 1)],
  step: { silentSeconds: seconds, isOverdue: seconds > 62 },
  canRestart: true,
  ...more,
});
const find = (own: Standstill, more: Partial<HangFacts> = {}) =>
  findHang({ limit: 600, own, others: [], areRoles: false, ...more });

it("names the odd rank among those of all providers", () => {
  const other = blocked(70, { places: [at(LOAD, 2), at(REDUCE, 3)], step: undefined });
  assert.equal(
    find(blocked(70), { others: [other] })?.message,
    `No step for 1m 10s. Ranks 0, 1 and 3 wait at ${REDUCE}. Rank 2 is at ${LOAD}. After 10m like this, the run restarts from its snapshot.`,
  );
  assert.equal(
    describeRanks([...Array(64).keys()].filter((rank) => rank !== 17)),
    "Ranks 0 to 16 and 18 to 63",
  );
});

const alone = { places: [at(LOAD, 0)] };
/** One process that has been idle since its script returned, after its last step. */
const exiting = (seconds: number, more: Partial<Standstill> = {}): Standstill =>
  blocked(seconds, {
    places: [at("train.py:7, in flush", 0)],
    exitSeconds: seconds,
    step: undefined,
    hasSteps: true,
    ...more,
  });
const cases: Record<string, [Standstill, Partial<HangFacts>, string | undefined]> = {
  "a wait of under a minute": [blocked(55), {}, undefined],
  "a wait that has reached the limit": [blocked(600), {}, "stuck restart"],
  "the same without a snapshot": [blocked(600, { canRestart: false }), {}, "stuck stop"],
  "a task that only wants a report": [blocked(9_000), { limit: 0 }, "stuck"],
  "steps that go on": [blocked(600, { step: { silentSeconds: 5, isOverdue: false } }), {}, undefined],
  "a wait like an earlier one that ended": [blocked(150, { longestSeconds: 100 }), {}, undefined],
  "a rank that validates at another provider": [blocked(900), { others: ["working"] }, undefined],
  "a provider that does not answer": [blocked(900), { others: ["unknown"] }, "step-overdue"],
  "a provider without a snapshot": [
    blocked(600),
    { others: [blocked(600, { canRestart: false })] },
    "stuck stop",
  ],
  "another role at work": [blocked(900), { others: ["working"], areRoles: true }, "step-overdue"],
  "another role that only polls": [
    blocked(600),
    { others: [blocked(600, { quietSeconds: 0, blockedSeconds: 0, canRestart: false })], areRoles: true },
    "stuck restart",
  ],
  "ranks that spin beside busy GPUs": [blocked(600, { isGpuBusy: true }), {}, "stuck restart"],
  "the same without steps to go by": [blocked(900, { isGpuBusy: true, step: undefined }), {}, "stuck"],
  "one process with a long kernel": [blocked(900, { ...alone, isGpuBusy: true }), {}, "step-overdue"],
  "one process that never logged steps": [blocked(900, { ...alone, step: undefined }), {}, undefined],
  "a program that is no Python": [
    blocked(900, { isOpaque: true, blockedSeconds: 0, places: [] }),
    {},
    "step-overdue",
  ],
  "a loop that polls for five minutes": [blocked(300, { quietSeconds: 0, blockedSeconds: 0 }), {}, undefined],
  "the same for ten": [blocked(600, { quietSeconds: 0, blockedSeconds: 0 }), {}, "step-overdue"],
  "a training with W&B's thread": [blocked(600, { ...alone, isServer: true }), {}, "stuck restart"],
  "such a thread at a provider whose ranks log nothing": [
    blocked(600),
    { others: [blocked(600, { isServer: true, step: undefined })] },
    "stuck restart",
  ],
  "servers that log no steps": [blocked(900, { isServer: true, step: undefined }), {}, undefined],
  "a role beside a server": [
    blocked(900),
    { others: [blocked(900, { isServer: true, step: undefined })], areRoles: true },
    "step-overdue",
  ],
  "a long sleep, or a library's polls": [blocked(900, { ...alone, blockedSeconds: 0 }), {}, "step-overdue"],
  "an exit that takes under a minute": [exiting(900, { exitSeconds: 55 }), {}, undefined],
  "a blocked exit": [exiting(70), {}, "stuck"],
  "a blocked exit at the limit": [exiting(600), {}, "stuck exit"],
  "the same without any step, beside a busy GPU": [
    exiting(600, { hasSteps: false, isGpuBusy: true }),
    {},
    "stuck exit",
  ],
  "the same if only a report is wanted": [exiting(9_000), { limit: 0 }, "stuck"],
  "the same while another provider works": [exiting(600), { others: ["working"] }, undefined],
  "ranks that wait for another provider's blocked exit": [
    blocked(600),
    { others: [exiting(600)] },
    undefined,
  ],
  "a thread that logs slow steps after its script": [
    exiting(900, { step: { silentSeconds: 90, isOverdue: false } }),
    {},
    "stuck",
  ],
  "a thread that serves after its script": [exiting(900, { isServer: true, hasSteps: false }), {}, undefined],
  "such a thread after a training": [exiting(600, { isServer: true }), {}, "stuck exit"],
};
for (const [name, [own, more, wanted]] of Object.entries(cases))
  it(`finds ${wanted ?? "nothing"} in ${name}`, () => {
    const hang = find(own, more);
    assert.equal(hang && [hang.kind, hang.action ?? []].flat().join(" "), wanted);
  });

it("says where a finished script waits, although the other workers wait elsewhere", () => {
  const waiting = { seconds: 70, quietSeconds: 70, blockedSeconds: 70, longestSeconds: 0 };
  const workers = [
    { ...waiting, ranks: [{ rank: 0, place: REDUCE }] },
    { ...waiting, exitSeconds: 65, ranks: [{ rank: 1, place: "train.py:7, in flush" }] },
  ];
  assert.equal(
    find(standstillOf(workers, { canRestart: false }) ?? assert.fail())?.message,
    "The script has ended, but Python has not exited for 1m 5s. Rank 1 is at train.py:7, in flush. " +
      "After 10m like this, it is ended with the script's own exit code.",
  );
});

it("sees no standstill while one worker makes progress", () => {
  const waiting = { seconds: 900, quietSeconds: 900, blockedSeconds: 900, longestSeconds: 0 };
  assert.equal(standstillOf([waiting, undefined], { canRestart: true }), undefined);
  assert.equal(
    standstillOf([waiting, { ...waiting, blockedSeconds: 5 }], { canRestart: true })?.blockedSeconds,
    5,
  );
});

it("waits for no step after the last one, and does not count the time before the daemon's start", () => {
  const pace = { step: 20, total: 50, at: 1_000, secondsPerStep: 1, longestGap: 1 };
  assert.deepEqual(stepWaitOf({ pace }, 0, 1_070), { silentSeconds: 70, isOverdue: true });
  assert.deepEqual(stepWaitOf({ pace }, 1_060, 1_070), { silentSeconds: 10, isOverdue: false });
  assert.equal(stepWaitOf({ pace: { ...pace, step: 50 } }, 0, 1_070), undefined);
  const steps = { first: 1, firstAt: 997, last: 4, lastAt: 1_000, stalled: 0 };
  assert.deepEqual(stepWaitOf({ steps }, 0, 1_070), { silentSeconds: 70, isOverdue: false });
});

it("restarts only from files that the script loads, and only if it has got past its last hang", () => {
  const [bundle, alert] = [{} as never, { kind: "stuck", since: 0, message: "" }];
  assert.equal(canRestart({}, {}, 20), false);
  assert.equal(canRestart({ output: bundle }, {}, 20), false);
  assert.equal(canRestart({ output: bundle }, { retries: 1 }, 20), true);
  const after = (step: number | undefined, count = 1) => ({
    checkpoint: bundle,
    hang: { alert, attempt: 1, step, count },
  });
  assert.equal(canRestart(after(20), {}, 20), false);
  assert.equal(canRestart(after(20), {}, 21), true);
  assert.equal(canRestart(after(undefined, 2), {}, undefined), true);
  assert.equal(canRestart(after(undefined, 3), {}, undefined), false);
});
