import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { AttemptTime, EndReason, WorkerStats } from "@dekuper/protocol";
import type { WasteSpec } from "../../../src/leases/waste/rules.ts";
import { WasteWatch, type WasteWatchDeps } from "../../../src/leases/waste/waste-watch.ts";
import type { LeaseRecord } from "../../../src/storage/journal/leases.ts";
import { aRun } from "../plan/builders.ts";

type Gpu = NonNullable<WorkerStats["gpus"]>[number];
const GIB = 2 ** 30;
const gpu = (loadPercent: number, memoryBytes = 0): Gpu => ({
  name: "H100",
  loadPercent,
  memoryBytes,
  memoryLimitBytes: 80 * GIB,
});
const STEPS = { first: 1, firstAt: 0, last: 100, lastAt: 99, stalled: 0 };

/** A lease of two workers, each of which is sampled once a minute. */
function watch(spec: Partial<WasteSpec> = {}, deps: Partial<WasteWatchDeps> = {}) {
  const world = {
    now: 1_000_000,
    record: { ...aRun(), taskId: "0x1", index: 0 } as unknown as LeaseRecord,
    attempts: [{ attempt: 1, from: 0, steps: STEPS }] as AttemptTime[],
    secondsLeft: 3_000,
    seen: {
      stage: "running",
      attempt: 1,
      workers: [0, 1].map((rank) => ({ rank, state: "running" })),
    } as object,
    isWanted: false,
    stopped: undefined as EndReason | undefined,
    log: (_minute: number) => "",
    stats: (_rank: number): Partial<WorkerStats> | undefined => ({}),
  };
  const create = () =>
    new WasteWatch({
      journal: {
        find: () => world.record,
        live: () => [world.record],
        recordStop: (_, stopCause, reason) =>
          Object.assign(world, {
            stopped: reason,
            record: { ...world.record, stopCause, stopReason: reason },
          }),
        recordDivergence: (_, divergence) =>
          Object.assign(world, { record: { ...world.record, divergence } }),
      },
      cluster: { find: () => world.seen as never },
      taskData: { spec: async () => ({ env: {}, duration: 86_400, ...spec }) as never },
      times: { of: () => world.attempts },
      secondsLeft: () => world.secondsLeft,
      hasRealGpus: () => true,
      releaseAfter: () => 1_800,
      wantedOf: async (leases) => (world.isWanted ? leases : []),
      clock: { now: () => 1_000 * world.now },
      log: { info: () => undefined, warn: (fields) => assert.fail(JSON.stringify(fields)) },
      ...deps,
    });
  let [waste, minute] = [create(), 0];
  const review = async () => {
    waste.review(world.record);
    await waste.settled();
  };
  return Object.assign(world, {
    waste: () => waste,
    restartDaemon: () => (waste = create()),
    /** Returns the reason of the stop, or else the kinds of the alerts. */
    async pass(minutes: number): Promise<string> {
      for (const end = minute + minutes; minute < end; minute++) {
        await review();
        world.now += 60;
        waste.read(world.record, 1, Buffer.from(`${world.log(minute)}\n`));
        for (const rank of [0, 1]) {
          const stats = world.stats(rank);
          if (stats)
            waste.note(world.record, rank, {
              at: 1_000 * world.now,
              cpuMs: world.now,
              gpus: [gpu(0)],
              ...stats,
            });
        }
        await review();
        await review();
      }
      return world.stopped
        ? `stopped: ${world.stopped.reason}`
        : waste
            .alertsOf(world.record)
            .map(({ kind }) => kind)
            .join();
    },
  });
}
const training = (minute: number) => `step ${minute} loss 1.5`;

describe("a loss that stays NaN", () => {
  const busy = (spec: Partial<WasteSpec>, log: (minute: number) => string) =>
    Object.assign(watch(spec), { log, stats: () => ({ gpus: [gpu(90)] }) });
  const nanBetween = (from: number, to: number) => (minute: number) =>
    `step ${minute} loss ${minute < from || minute > to ? 1.5 : "nan"}`;

  it("is reported, and stops the run after five minutes", async () => {
    const run = busy({}, nanBetween(2, 99));
    assert.deepEqual(
      [await run.pass(3), await run.pass(2), await run.pass(2), await run.pass(1)],
      ["", "diverged", "diverged", "stopped: diverged"],
    );
  });

  it("vouches for the saves that are nearer to the last finite line, whatever the stopped script prints", async () => {
    const run = busy({}, nanBetween(2, 7));
    const start = run.now;
    await run.pass(10);
    assert.deepEqual(run.waste().lossEvidenceOf(run.record, true), {
      soundUntilMs: (start + 149) * 1_000,
      isDiverged: true,
    });
  });

  it("is only reported, until it recovers, if that is allowed", async () => {
    const run = busy({ env: { ALLOWED_FINDINGS: "diverged" } }, nanBetween(2, 60));
    assert.equal(await run.pass(61), "diverged");
    assert.equal(run.waste().lossEvidenceOf(run.record, true), undefined);
    assert.equal(await run.pass(1), "");
    assert.equal(run.record.divergence, undefined);
  });

  it("stops no run in which it recovers every five minutes", async () =>
    assert.equal(await busy({}, (minute) => nanBetween(1, 5)(minute % 6)).pass(61), ""));

  it("neither stops a run that falls silent, nor holds back its saves", async () => {
    const run = busy({}, (minute) => (minute < 5 ? nanBetween(2, 9)(minute) : ""));
    assert.equal(await run.pass(60), "diverged");
    assert.equal(run.waste().lossEvidenceOf(run.record, false)?.isDiverged, false);
  });

  it("stops no run whose progress bar shows each value for ten minutes, one of them NaN", async () => {
    const values = ["2.5", "2.4", "nan", "2.3"];
    const bar = (minute: number) => ` 5%|#  | ${minute}/900 [loss=${values[Math.floor(minute / 10)]}]`;
    assert.equal(await busy({}, bar).pass(40), "");
  });

  it("is remembered by a restarted daemon", async () => {
    const run = watch();
    run.log = (minute) => `step ${minute} loss nan`;
    await run.pass(5);
    assert.equal(run.restartDaemon().hasDiverged(run.record), true);
  });
});

describe("training without the GPUs", () => {
  it("is reported after ten minutes, and stopped after thirty", async () => {
    const run = Object.assign(watch(), { log: training });
    assert.deepEqual(
      [await run.pass(10), await run.pass(1), await run.pass(19), await run.pass(1)],
      ["", "trains-on-cpu", "trains-on-cpu", "stopped: trains-on-cpu"],
    );
  });

  const spared: Record<string, Partial<ReturnType<typeof watch>>> = {
    "another worker uses its GPU": { stats: (rank) => ({ gpus: [gpu(rank)] }) },
    "a small model is on the GPU, whose kernels no sample meets": {
      stats: () => ({ gpus: [gpu(0, GIB / 2)] }),
    },
    "a worker does not answer": { stats: (rank) => (rank === 0 ? {} : undefined) },
    "the driver reports no memory": { stats: () => ({ gpus: [{ ...gpu(0), memoryLimitBytes: 0 }] }) },
    "the steps are those of preparing data": { log: (minute) => ` 5%|#  | ${minute}/900` },
  };
  for (const [name, change] of Object.entries(spared))
    it(`goes on if ${name}`, async () =>
      assert.equal(await Object.assign(watch(), { log: training }, change).pass(60), ""));

  it("goes on if the task allows it, or the GPUs are simulated", async () => {
    for (const run of [
      watch({ env: { ALLOWED_FINDINGS: "diverged,trains-on-cpu" } }),
      watch({}, { hasRealGpus: () => false }),
    ])
      assert.equal(await Object.assign(run, { log: training }).pass(60), "");
  });

  it("goes on if a GPU was used before the daemon restarted", async () => {
    const run = Object.assign(watch(), { log: training });
    run.record = { ...run.record, usage: { samples: [[1, 60, 0, 900, 0]] } };
    assert.equal(await run.pass(60), "");
  });
});

describe("a run that began again and cannot finish", () => {
  const pace = { step: 100, at: 0, total: 10_000, secondsPerStep: 1, longestGap: 1 };
  const attempts = [{ ...STEPS, last: 8_000 }, STEPS].map((steps) => ({ attempt: 1, from: 0, steps, pace }));

  it("is stopped five minutes after its warning, unless it is extended or allowed", async () => {
    const [stopped, extended, allowed] = [{}, {}, { env: { ALLOWED_FINDINGS: "cannot-finish" } }].map(
      (spec) => Object.assign(watch(spec), { attempts }),
    );
    assert.ok(stopped && extended && allowed);
    assert.deepEqual(
      [await stopped.pass(5), await stopped.pass(1)],
      ["cannot-finish", "stopped: cannot-finish"],
    );
    await extended.pass(4);
    extended.secondsLeft = 10_000;
    assert.deepEqual([await extended.pass(10), await allowed.pass(10)], ["", ""]);
  });
});

describe("a minimum load", () => {
  const spec = { minUtilization: { percent: 10, seconds: 600 } };

  it("stops a run once one GPU has stayed below it for the whole window", async () => {
    const run = watch(spec);
    run.stats = (rank) => ({ gpus: [gpu(90), gpu(rank === 1 ? 9 : 90)] });
    assert.equal(await run.pass(10), "underused");
    run.stats = () => ({ gpus: [gpu(0), gpu(10)] });
    assert.deepEqual(
      [await run.pass(1), await run.pass(9), await run.pass(1)],
      ["", "underused", "stopped: underused"],
    );
  });

  it("does not count the setup, a gap, or a load that the driver does not know", async () => {
    const [inSetup, silent, unknown] = [watch(spec), watch(spec), watch(spec)];
    inSetup.seen = { ...inSetup.seen, isInSetup: true };
    silent.stats = () => (silent.now % 480 < 240 ? {} : undefined);
    unknown.stats = () => ({ gpus: [{ ...gpu(0), isLoadUnknown: true }] });
    for (const run of [inSetup, silent, unknown]) assert.equal(await run.pass(60), "");
  });
});

describe("an idle notebook", () => {
  const notebook = () =>
    Object.assign(watch({ isInteractive: true }), {
      isWanted: true,
      stats: (): Partial<WorkerStats> => ({ gpus: [gpu(0, 40 * GIB)] }),
    });

  it("is warned after 30 minutes, and released five minutes later", async () => {
    const run = notebook();
    assert.deepEqual(
      [await run.pass(30), await run.pass(1), await run.pass(4), await run.pass(1)],
      ["", "unattended", "unattended", "stopped: unattended"],
    );
  });

  it("stays while nobody waits, and gets its whole notice when somebody comes", async () => {
    const run = Object.assign(notebook(), { isWanted: false });
    assert.equal(await run.pass(100), "");
    assert.equal(run.waste().useOf(run.record).idleSince, run.now - 99 * 60);
    for (const [isWanted, found] of [
      [true, "unattended"],
      [false, ""],
      [true, "unattended"],
    ] as const)
      assert.equal(await Object.assign(run, { isWanted }).pass(4), found);
  });

  const uses: Record<string, (run: ReturnType<typeof notebook>) => unknown> = {
    "a key is pressed": (run) => (run.stats = () => ({ inputAt: 5 })),
    "a GPU works": (run) => (run.stats = () => ({ gpus: [gpu(30)] })),
    "a CPU works": (run) => (run.stats = () => ({ cpuMs: 500 * run.now })),
    "a file changes": (run) => (run.record = { ...run.record, output: { digest: "0x2" } as never }),
    "it downloads": (run) => (run.seen = { ...run.seen, traffic: { sent: 0, received: GIB } }),
    "a command is run in it": (run) => run.waste().noteSession(run.record),
    "the daemon restarts": (run) => run.restartDaemon(),
  };
  for (const [name, use] of Object.entries(uses))
    it(`is kept if ${name} in the last minute`, async () => {
      const run = notebook();
      assert.equal(await run.pass(35), "unattended");
      use(run);
      assert.equal(await run.pass(25), "");
    });

  it("is never released if it is an ordinary task, or the owner has turned that off", async () => {
    for (const run of [watch(), watch({ isInteractive: true }, { releaseAfter: () => 0 })])
      assert.equal(await Object.assign(run, { isWanted: true }).pass(100), "");
  });
});

it("the board gets each GPU's mean load of five minutes", async () => {
  const run = watch();
  for (const [percent, minutes] of [
    [100, 10],
    [0, 2],
  ] as const)
    await Object.assign(run, { stats: (rank: number) => ({ gpus: [gpu(rank * percent, GIB)] }) }).pass(
      minutes,
    );
  const use = [0, 60].map((loadPercent) => ({ loadPercent, memoryBytes: GIB }));
  assert.deepEqual(run.waste().useOf(run.record), { use });
});
