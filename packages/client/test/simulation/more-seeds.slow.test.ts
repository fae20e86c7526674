import assert from "node:assert/strict";
import { it } from "node:test";
import { sized } from "../../../../test/kit/sizes.ts";
import { GOALS, missed } from "./goals.ts";
import { RARE_JOB_GOALS } from "./jobs/events.ts";
import { JOB_FAULTS } from "./jobs/faults.ts";
import type { Request } from "./main.ts";
import { MISSING_GUARDS } from "./managed/missing-guards.ts";
import { MODEL_FAULTS } from "./models/faults.ts";
import { BATCH, play, requireKept } from "./play.ts";
import { SWEEP_FAULTS } from "./sweeps/faults.ts";
import type { Invariant } from "./world.ts";

const MAX_HISTORIES = 8_000;

interface Simulation {
  /** The test that replays one of its seeds. */
  readonly file: string;
  readonly kind?: Omit<Request, "first" | "last">;
  /** More are played until each fault would have been caught, and each goal is reached. */
  readonly minHistories: number;
  readonly goals?: readonly string[];
  readonly faults?: object;
  /** The invariant that each fault must break. Default: any. */
  readonly breaks?: Invariant;
}

const SIMULATIONS: Readonly<Record<string, Simulation>> = {
  "the supervisor keeps its promises through every event, phase and crash": {
    file: "simulation",
    minHistories: sized(800, 2_000),
    goals: GOALS,
  },
  "managed runs keep their promises": {
    file: "simulation",
    kind: { isManaged: true },
    minHistories: sized(250, 1_000),
    faults: MISSING_GUARDS,
  },
  "sweeps pay for no trial twice": {
    file: "sweeps",
    kind: { isSweep: true },
    minHistories: sized(50, 200),
    faults: SWEEP_FAULTS,
  },
  "shared machines lose, mix and repeat no job": {
    file: "jobs",
    kind: { sharesMachines: true },
    minHistories: sized(150, 500),
    goals: RARE_JOB_GOALS,
    faults: JOB_FAULTS,
  },
  "no downloaded model is lost": {
    file: "models",
    kind: { hasFolders: true },
    minHistories: sized(15, 40),
    faults: MODEL_FAULTS,
    breaks: "no downloaded model is lost",
  },
};

for (const [title, simulation] of Object.entries(SIMULATIONS))
  it(title, async (t) => {
    const { file, kind, faults = {}, breaks } = simulation;
    let { minHistories, goals = [] } = simulation;
    for (const fault of Object.keys(faults))
      await t.test(`except when ${fault}`, async () => {
        const { seed, violation } = await play({ ...kind, first: 1, last: BATCH, fault });
        assert.ok(violation);
        if (breaks !== undefined) assert.equal(violation.invariant, breaks);
        minHistories = Math.max(minHistories, seed);
      });

    // Some crashes occur once in a thousand histories, and any change of the source moves them to other seeds.
    let played = 0;
    while (played < minHistories || (goals.length > 0 && played < MAX_HISTORIES)) {
      const enough = { seed: minHistories, goals };
      const report = await play({ ...kind, first: played + 1, last: played + BATCH, enough });
      requireKept(report, kind?.isManaged, file);
      played = report.seed;
      goals = missed(goals, [report]);
    }
    assert.deepEqual(goals, []);
    t.diagnostic(`${played} histories`);
  });
