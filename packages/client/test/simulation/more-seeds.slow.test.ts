import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { GOALS, missed } from "./goals.ts";
import { RARE_JOB_GOALS } from "./jobs/events.ts";
import { JOB_FAULTS } from "./jobs/faults.ts";
import { MISSING_GUARDS } from "./managed/missing-guards.ts";
import { BATCH, play, playAll, requireKept } from "./play.ts";
import { SWEEP_FAULTS } from "./sweeps/faults.ts";

const MAX_HISTORIES = 8_000;

it("the supervisor keeps its promises in at least 2,000 histories, which have every event, phase and crash", async () => {
  const reports = await playAll(1, 2_000);
  // Some crashes occur once in a thousand histories, and any change of the source moves them to other seeds.
  for (let played = 2_000; played < MAX_HISTORIES && missed(GOALS, reports).length > 0; played += BATCH)
    reports.push(...(await playAll(played + 1, played + BATCH)));
  assert.deepEqual(missed(GOALS, reports), []);
});

it("sweeps pay for no trial twice in 200 histories", async () => {
  requireKept(await play({ first: 1, last: 200, isSweep: true }), false, "sweeps");
});

for (const fault of Object.keys(SWEEP_FAULTS))
  it(`sweeps break a promise when ${fault}`, async () => {
    assert.ok((await play({ first: 1, last: 200, fault, isSweep: true })).violation);
  });

it("shared machines lose, mix and repeat no job in 500 histories", async () => {
  const report = await play({ first: 1, last: 500, sharesMachines: true });
  requireKept(report, false, "jobs");
  assert.deepEqual(missed(RARE_JOB_GOALS, [report]), []);
});

for (const fault of Object.keys(JOB_FAULTS))
  it(`shared machines break a promise when ${fault}`, async () => {
    assert.ok((await play({ first: 1, last: 500, fault, sharesMachines: true })).violation);
  });

describe("managed runs in a simulation", () => {
  it(`keep their promises in ${BATCH} histories`, async () => {
    await playAll(1, BATCH, true);
  });

  for (const fault of Object.keys(MISSING_GUARDS))
    it(`break one when ${fault}`, async () => {
      assert.ok((await play({ first: 1, last: BATCH, fault, isManaged: true })).violation);
    });
});
