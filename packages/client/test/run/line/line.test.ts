import { deepEqual, equal, match, ok } from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { DekuperError, type TaskSpec } from "@dekuper/protocol";
import { type Hex, toHex } from "viem";
import type { EndKind } from "../../../src/model/ends.ts";
import { storedError } from "../../../src/model/stored-error.ts";
import type { Account } from "../../../src/run/account.ts";
import { runsToTakeUp } from "../../../src/run/attention.ts";
import { lineOf, MAX_AWAKE, type Place } from "../../../src/run/line/line.ts";
import { onlyWaits } from "../../../src/run/line/shape.ts";
import type { InternalOverview } from "../../../src/run/overview.ts";
import { newRecord } from "../../../src/run/phase.ts";
import type { RunRecord } from "../../../src/run/record.ts";
import { type SweepValues, trialsOf } from "../../../src/task/trials.ts";
import { address, aRun, aSpec } from "../../builders.ts";
import { Scheduler } from "../../simulation/scheduler.ts";

const idOf = (number: number): Hex => toHex(number, { size: 32 });

function aWaitingRun(number: number, spec: Partial<TaskSpec> = {}, maxParallel?: number): RunRecord {
  return newRecord({
    id: idOf(number),
    consumer: address(1),
    name: `job-${number}`,
    createdAt: number,
    terms: { waits: true },
    task: { spec: aSpec({ name: `job-${number}`, command: ["echo", `${number}`], ...spec }), prepaid: 60 },
    trial: maxParallel ? { sweepId: "group", sweep: "job", number, values: {}, maxParallel } : undefined,
  });
}

function failed(details: DekuperError["details"], tries = 1): Partial<RunRecord> {
  const error = storedError(new DekuperError("NO_NODE_FITS", "Not now.", { details }));
  return { isPreparing: undefined, retries: { hire: { tries, againAt: 1, error } } };
}

const BUSY = failed({ busy: "p: is busy" });
const QUEUED = failed({ busy: "p: is busy", position: 1, queueNode: address(7) });
const ENDED: Partial<RunRecord> = { end: { kind: "succeeded", words: "", at: 1 } };

/** A line with the first `held` of these runs in it. The others belong to another process. */
async function aLine(t: TestContext, runs: readonly RunRecord[], held = runs) {
  const clock = new Scheduler(0);
  const records = new Map(runs.map((record) => [record.id, record]));
  const state = { reads: 0, isSupervised: true };
  const load = async (id: Hex): Promise<RunRecord | undefined> => {
    state.reads++;
    return records.get(id);
  };
  const locks = { supervisorOf: async () => (state.isSupervised ? {} : undefined) };
  const account = { host: { clock, store: {}, locks }, load, current: load, recent: async () => runs };
  const line = lineOf(account as unknown as Account);
  const errors = new Map<number, string | undefined>();
  const readFailure = async ({ createdAt }: RunRecord) => errors.get(createdAt);
  const places = new Map(held.map((record) => [record.createdAt, line.enter(record, readFailure)]));
  await setImmediate();
  const store = (number: number, change: Partial<RunRecord>): RunRecord => {
    const before = records.get(idOf(number)) as RunRecord;
    const record = { ...before, ...change, revision: before.revision + 1 };
    records.set(record.id, record);
    return record;
  };
  /** Does what a supervisor does in a step. */
  const step = (number: number, change: Partial<RunRecord>): void => {
    const [place, record] = [places.get(number), store(number, change)];
    if (place) line.setBusy(place, true);
    line.note(record);
    if (place) line.setBusy(place, false);
    if (place && !onlyWaits(record) && places.delete(number)) line.leave(place);
  };
  const awake = (): number[] => [...places].flatMap(([number, { isAwake }]) => (isAwake ? number : []));
  const pass = (seconds: number): Promise<void> => {
    const until = clock.now() + 1_000 * seconds + 1;
    // The scheduler discards the timer at which it stops.
    for (const _ of ["last", "discarded"]) clock.after(until - clock.now(), () => undefined);
    return clock.run(() => clock.now() >= until);
  };
  t.after(() => [...places.values()].map((place: Place) => line.leave(place)));
  return { line, places, state, store, step, awake, pass, errors, clock };
}

const runsUpTo = (count: number, maxParallel?: number): RunRecord[] =>
  Array.from({ length: count }, (_, at) => aWaitingRun(at + 1, {}, maxParallel));

describe("the line of waiting runs", () => {
  it("lets one run of each shape watch a full market", async (t) => {
    const others = [aWaitingRun(11, { network: ["example.org"] }), aWaitingRun(12, { workers: 2 })];
    const { step, awake } = await aLine(t, [...runsUpTo(10), ...others]);
    step(1, BUSY);
    deepEqual(awake(), [1, 11, 12]);
  });

  it("launches four runs side by side while they find providers, in the order of submission", async (t) => {
    const [first, ...others] = runsUpTo(10) as [RunRecord];
    const { step, awake } = await aLine(t, [first, ...others.toReversed()]);
    for (const number of [1, 2, 3, 4]) step(number, { isPreparing: true });
    deepEqual(awake().toSorted(), [1, 2, 3, 4]);
    step(2, { run: aRun() });
    deepEqual(awake().toSorted(), [1, 3, 4, 5]);
  });

  it("lets the oldest run watch a full market, although a newer one was taken up first", async (t) => {
    const { step, awake } = await aLine(t, runsUpTo(3).toReversed());
    step(3, BUSY);
    deepEqual(awake(), [1]);
  });

  it("lets four runs hold tickets", async (t) => {
    const { step, awake } = await aLine(t, runsUpTo(10));
    for (const number of [1, 2, 3, 4]) step(number, QUEUED);
    deepEqual(awake(), [1, 2, 3, 4]);
  });

  it("sends later runs back to sleep when the market fills up", async (t) => {
    const { step, awake } = await aLine(t, runsUpTo(10));
    for (const number of [1, 2]) step(number, { isPreparing: true });
    for (const number of [3, 2, 1]) step(number, BUSY);
    deepEqual(awake(), [1]);
  });

  it("passes a run that keeps failing for its own reasons, but wakes only a few in an outage", async (t) => {
    const { step, awake } = await aLine(t, runsUpTo(100));
    step(1, failed({}, 2));
    deepEqual(awake(), [1]);
    for (let number = 1; awake().includes(number); number++) step(number, failed({}, 3));
    equal(awake().length, MAX_AWAKE);
  });

  it("rereads 25 of 10,000 records a second, and wakes a run that another process has stopped", async (t) => {
    const { state, store, awake, pass } = await aLine(t, runsUpTo(10_000));
    store(30, {
      wishes: [{ id: "s", kind: "stop", now: false, why: { reason: "requested", by: "command" } }],
    });
    await pass(4);
    deepEqual([state.reads, awake()], [100, [1, 30]]);
  });

  it("gives a paid machine to the oldest run that accepts it, and keeps the place of one that fails there", async (t) => {
    const runs = runsUpTo(10);
    const { line, step, awake } = await aLine(t, runs);
    const ended = aWaitingRun(99);
    deepEqual([line.hasWaiting(ended), line.hasWaiting(aWaitingRun(99, { workers: 2 }))], [true, false]);
    step(1, BUSY);
    const offer = () => line.wakeNext(ended, ({ id }) => id !== idOf(2));
    deepEqual([offer(), offer(), awake()], [idOf(1), idOf(3), [1, 3]]);
    step(3, failed({}));
    deepEqual([awake(), offer()], [[1], idOf(3)]);
  });

  it("lets a paid machine wait for the search of the oldest run, but not for its upload", async (t) => {
    const { line, places, store, awake } = await aLine(t, runsUpTo(3));
    const offer = (isPatient: boolean) => line.wakeNext(aWaitingRun(99), () => true, isPatient);
    line.setBusy(places.get(1) as Place, true);
    deepEqual([offer(true), awake()], [idOf(1), [1]]);
    equal(offer(false), idOf(2));
    line.note(store(1, { isPreparing: true }));
    equal(offer(true), idOf(3));
  });

  it("wakes the onlookers of a run that has changed, and all of them once their supervisor is gone", async (t) => {
    const runs = runsUpTo(100);
    const { line, state, store, pass } = await aLine(t, runs, []);
    const woken: number[] = [];
    for (const run of runs) void line.lookOn(run, t.signal).then(() => woken.push(run.createdAt));
    store(2, BUSY);
    await pass(1);
    deepEqual(woken, [2]);
    state.isSupervised = false;
    await pass(1);
    equal(woken.length, 100);
  });
});

it("takes up a run that has slept for long only if one before it in its line was at work", () => {
  const { retries } = BUSY;
  const lately = { hire: { ...retries?.hire, againAt: Date.now() / 1_000 } };
  const records = [
    aWaitingRun(1),
    { ...aWaitingRun(2), retries: lately },
    aWaitingRun(3),
    aWaitingRun(4, { workers: 2 }),
  ];
  const listed = records.map(
    (record) => ({ record, tasks: [], isActive: true }) as unknown as InternalOverview,
  );
  deepEqual(
    runsToTakeUp(listed.toReversed()).map(({ record }) => record?.name),
    ["job-2", "job-3"],
  );
});

describe("a group's limit", () => {
  it("holds back further members until one has ended, also from a paid machine", async (t) => {
    const { line, step, awake } = await aLine(t, runsUpTo(5, 2));
    step(1, { isPreparing: true });
    step(2, { isPreparing: true });
    deepEqual(awake(), [1, 2]);
    for (const number of [1, 2]) step(number, { run: aRun() });
    deepEqual([awake(), line.wakeNext(aWaitingRun(9), () => true)], [[], undefined]);
    step(2, ENDED);
    step(3, { isPreparing: true });
    deepEqual(awake(), [3]);
  });

  it("counts the members of another process, and notices their ends", async (t) => {
    const runs = runsUpTo(4, 2);
    const { store, awake, pass } = await aLine(t, runs, runs.slice(2));
    deepEqual(awake(), []);
    store(1, ENDED);
    await pass(1);
    deepEqual(awake(), [3]);
  });
});

describe("a sweep whose trials fail before their first step", () => {
  type Outcome = (values: Record<string, string>, number: number) => string | undefined;
  const IMPORT_ERROR = "ModuleNotFoundError: No module named 'helpers'";

  async function aSweep(t: TestContext, values: SweepValues, maxParallel?: number, allow?: string[]) {
    const runs = trialsOf(values).map((own, at): RunRecord => {
      const { task, ...run } = aWaitingRun(at + 1);
      const trial = { sweepId: "group", sweep: "job", number: at + 1, values: own, maxParallel };
      return { ...run, trial, task: task && { ...task, allow } };
    });
    const line = await aLine(t, runs);
    await line.pass(5);
    const end = (kind: EndKind) => ({ end: { kind, words: "", at: 5, seconds: 10 }, isClosed: true });
    /** Plays on a market with two machines. `errorOf` returns undefined for a trial that succeeds. */
    const play = async (errorOf: Outcome): Promise<{ launched: number[]; refusals: string[] }> => {
      const [launched, running, refusals]: [number[], number[], string[]] = [[], [], []];
      for (;;) {
        const [next] = line.awake();
        const refusal = line.places.get(next ?? 0)?.refusal;
        if (next !== undefined && refusal !== undefined) {
          refusals.push(refusal.message);
          line.step(next, end("not-launched"));
        } else if (next !== undefined && running.length < 2) {
          for (const list of [launched, running]) list.push(next);
          line.step(next, { run: aRun() });
        } else {
          const done = running.shift();
          if (done === undefined) return { launched, refusals };
          line.errors.set(done, errorOf(runs[done - 1]?.trial?.values ?? {}, done));
          line.step(done, end(line.errors.get(done) === undefined ? "succeeded" : "failed"));
          await setImmediate();
        }
      }
    };
    return { ...line, play, end };
  }

  for (const maxParallel of [2, undefined])
    it(`tries values across its range, and ends the rest, with a limit of ${maxParallel}`, async (t) => {
      const { play } = await aSweep(t, ["LR=1..30"], maxParallel);
      const { launched, refusals } = await play((_, number) => `${IMPORT_ERROR} (pid ${number}00)`);
      deepEqual(launched, [1, 2, 3, 4, 7, 13, 18, 24, 30]);
      equal(refusals.length, 21);
      match(
        refusals[0] ?? "",
        /^Not launched, because 9 trials failed alike before any step: ModuleNotFound/,
      );
    });

  it("pays for a dozen of a thousand trials", async (t) => {
    const { play } = await aSweep(t, ["a=1..10", "b=1..10", "c=1..10"], 2);
    const { launched, refusals } = await play(() => IMPORT_ERROR);
    ok(launched.length <= 12);
    equal(launched.length + refusals.length, 1_000);
  });

  it("tries each value that the error quotes, but not each seed", async (t) => {
    const { play } = await aSweep(t, ["lr=11..18", "seed=1..20"], 2);
    const { launched } = await play(({ lr }) => `error: unrecognized arguments: --lr ${lr}`);
    equal(new Set(launched.map((number) => Math.ceil(number / 20))).size, 8);
    ok(launched.length <= 16);
  });

  const commands = ["a", "b", "c"].flatMap((script) =>
    Array.from({ length: 10 }, (_, seed) => `python ${script}.py --seed ${seed}`),
  );
  const complete: Record<string, readonly [SweepValues, Outcome]> = {
    "only the first value of a grid fails": [
      ["model=a,b", "seed=1..15"],
      ({ model }) => (model === "a" ? "KeyError" : undefined),
    ],
    "only the last value of a range works": [
      ["LR=1..30"],
      ({ LR }) => (LR === "30" ? undefined : "ValueError"),
    ],
    "only one value works, and the errors quote the others": [
      ["model=101..130"],
      ({ model }) => (model === "129" ? undefined : `Unknown model ${model}`),
    ],
    "one script of a list works": [
      { commands },
      (values) => (values["command line"]?.includes("b.py") ? undefined : IMPORT_ERROR),
    ],
    "the errors differ": [["LR=1..30"], (_, number) => (number === 2 ? "KeyError" : IMPORT_ERROR)],
  };
  for (const [name, [values, errorOf]] of Object.entries(complete))
    it(`launches all if ${name}`, async (t) =>
      equal((await (await aSweep(t, values, 2)).play(errorOf)).launched.length, 30));

  it("launches all if that is allowed", async (t) => {
    const { play } = await aSweep(t, ["LR=1..30"], 2, ["failing-alike"]);
    equal((await play(() => IMPORT_ERROR)).launched.length, 30);
  });

  it("goes on in order if the failures had made steps, or lacked memory", async (t) => {
    const { step, end, awake } = await aSweep(t, ["LR=1..30"], 1);
    for (const number of [1, 2, 3]) step(number, { run: aRun(), ...end("failed") });
    await setImmediate();
    deepEqual(awake(), [4]);
  });

  it("waits for its last probe only until that has outlived the failures", async (t) => {
    const { step, end, awake, errors, pass } = await aSweep(t, ["model=a,b", "seed=1,2,3,4,5"], 2);
    for (const number of [1, 2, 3, 4, 5]) {
      errors.set(number, "KeyError");
      step(number, { run: aRun(), ...end("failed") });
    }
    await setImmediate();
    step(6, { run: aRun() });
    await pass(100);
    deepEqual(awake(), []);
    await pass(60);
    deepEqual(awake(), [7]);
  });
});
