import { deepEqual, equal } from "node:assert/strict";
import { describe, it } from "node:test";
import type { AttemptTime } from "@dekuper/protocol";
import { isEarlierSaveSuperseded } from "../../../src/model/steps.ts";
import { describeGoodput, goodputOf } from "../../../src/run/read/goodput.ts";

/** An attempt that makes a step each second, from ten seconds after its start. */
const attempt = (from: number, to: number | undefined, first: number, last: number, stalled = 0) => ({
  ...{ attempt: 1, from, to },
  steps: { first, last, firstAt: from + 10, lastAt: from + 10 + last - first + stalled, stalled },
});

/** The leases of one site, one after the other. */
function goodput(
  now: number,
  ...all: { paid: [number, number?]; attempts?: AttemptTime[]; at?: number; isMoved?: boolean }[]
) {
  const leases = all.map(({ attempts, at, isMoved }, id) => ({
    taskId: `0x${id}`,
    index: 0,
    site: 0,
    isMoved,
    progress: at && { attempts, at },
  }));
  const tasks = all.map(({ paid: [orderedAt, endedAt] }, id) => ({
    orderedAt,
    leases: [{ ...leases[id], endedAt }],
  }));
  const run = { leases: leases.slice(-1), former: leases.slice(0, -1) };
  const attempts = all.at(-1)?.attempts;
  return goodputOf({ run, tasks, statuses: [attempts && { attempts }], now } as never);
}
const usesOf = (...args: Parameters<typeof goodput>) =>
  Object.fromEntries(Object.entries(goodput(...args)?.seconds ?? {}).filter(([, time]) => time !== 0));

describe("a run's goodput", () => {
  it("leaves out the start, stalls, a restart, the steps that it repeats, and the end", () => {
    const lease = {
      paid: [0, 300] as [number, number],
      attempts: [attempt(5, 140, 0, 100, 20), attempt(145, 290, 70, 200)],
    };
    deepEqual(usesOf(999, lease), {
      starting: 15,
      steps: 200,
      stalled: 20,
      repeated: 30,
      restarts: 20,
      ending: 15,
    });
    const words = describeGoodput(goodput(999, lease) as never);
    deepEqual([words.share, words.rest[0]?.[0]], ["66 % of the paid time made new steps", "repeated steps"]);
  });

  it("books a hang as a stall, also once a restart or a stop has ended it", () => {
    const attempts = [attempt(0, 710, 0, 100), attempt(715, 1_425, 100, 200)];
    const uses = { starting: 10, steps: 200, stalled: 1_200, restarts: 15, ending: 5 };
    deepEqual(usesOf(9_999, { paid: [0, 1_430], attempts }), uses);
  });

  it("books a long evaluation after the last of all steps as the ending", () => {
    const pace = { step: 100, total: 100, at: 110, secondsPerStep: 1, longestGap: 1 };
    const attempts = [{ ...attempt(0, 710, 0, 100), pace }];
    deepEqual(usesOf(9_999, { paid: [0, 715], attempts }), { starting: 10, steps: 100, ending: 605 });
  });

  it("names the rest of the minimum minute, which no ending has taken", () => {
    const lease = { paid: [0, 60] as [number, number], attempts: [attempt(1, 18, 0, 5)] };
    deepEqual(usesOf(999, lease), { starting: 11, steps: 5, ending: 2, minimum: 42 });
  });

  it("counts both providers while a run moves, and a lost one until its clock stops", () => {
    const uses = usesOf(
      500,
      { paid: [0, 130], attempts: [attempt(0, 112, 0, 100)], at: 115, isMoved: true },
      { paid: [120, 260], attempts: [attempt(125, undefined, 101, 201)], at: 235 },
      { paid: [270], attempts: [attempt(272, undefined, 181, 395)] },
    );
    deepEqual(uses, { starting: 10, steps: 398, moving: 35, repeated: 20, silent: 25, restarts: 12 });
  });

  it("is unknown, and not low, if the present provider has missed a question", () => {
    const first = { attempts: [attempt(0, 112, 0, 100)], at: 115, isMoved: true };
    equal(goodput(500, { ...first, paid: [0, 130] }, { paid: [120] }), undefined);
  });

  it("falls while a running command makes no steps", () => {
    deepEqual(usesOf(1_000, { paid: [0], attempts: [attempt(0, undefined, 0, 100)] }), {
      starting: 10,
      steps: 100,
      stalled: 890,
    });
  });

  it("is the command's time if the log names no steps, and unknown if the lease has no attempt times", () => {
    const { share, hasSteps } =
      goodput(100, { paid: [0, 100], attempts: [{ attempt: 1, from: 5, to: 95 }] }) ?? {};
    deepEqual([share, hasSteps], [0.9, false]);
    equal(goodput(100, { paid: [0, 100] }), undefined);
  });

  it("never has more time than was paid, whatever a provider's clock says", () => {
    deepEqual(usesOf(999, { paid: [100, 200], attempts: [attempt(0, 900, 0, 800)] }), { steps: 100 });
  });
});

describe("the save from before a start", () => {
  const isPassed = (earlier: object, attempts: AttemptTime[], taskId = "0x1") =>
    isEarlierSaveSuperseded({ taskId: "0x1", leases: [{ taskId }] } as never, 0, {
      earlier,
      attempts,
    } as never);

  it("is worth no word after a clean resume, but if the steps have begun again, or may have", () => {
    const [resumed, noSteps] = [{ attempt: 0, step: 840 }, [{ attempt: 1, from: 0 }]];
    deepEqual(
      [isPassed(resumed, [attempt(0, 99, 841, 900)]), isPassed({ attempt: 0 }, noSteps)],
      [true, true],
    );
    equal(isPassed(resumed, [attempt(0, 99, 1, 50)]), false);
    deepEqual([isPassed({ attempt: 1 }, noSteps), isPassed({ attempt: 0 }, noSteps, "0x2")], [false, false]);
  });
});
