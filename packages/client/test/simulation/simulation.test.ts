/** `SEEDS=97` prints one history, and `SEEDS=1-20000` plays these in the place of all tests. With `MANAGED=1`, they are those of managed runs. */
import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { sized } from "../../../../test/kit/sizes.ts";
import { GOALS, MANAGED_GOALS, missed } from "./goals.ts";
import { OLD_FAULTS } from "./old-faults.ts";
import { BATCH, play, playAll, requireKept } from "./play.ts";

const HISTORIES = sized(100, 500);

/** Plays that many histories, and more until all goals are reached. */
async function playUntil(t: TestContext, goals: readonly string[], isManaged = false): Promise<void> {
  const report = await play({ first: 1, last: BATCH, isManaged, enough: { seed: HISTORIES, goals } });
  requireKept(report, isManaged);
  assert.deepEqual(missed(goals, [report]), []);
  t.diagnostic(`${report.seed} histories`);
}

describe("the supervisor in a simulation", () => {
  const { SEEDS, MANAGED } = process.env;
  if (SEEDS) {
    it(`keeps its promises with the seeds ${SEEDS}`, async () => {
      const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(SEEDS) ?? [];
      assert.ok(Number(first) <= Number(last), "SEEDS is one number, or a range such as 1-20000.");
      await playAll(Number(first), Number(last), Boolean(MANAGED));
    });
    return;
  }

  it(`keeps its promises in at least ${HISTORIES} histories, which have every event and phase`, async (t) => {
    const goals = GOALS.filter((goal) => !goal.startsWith("crash"));
    await playUntil(t, goals);
  });

  it("has the same history for a seed, whether or not others were played before", async () => {
    const { seed, lines } = await play({ first: 1, last: 30 });
    assert.deepEqual((await play({ first: seed, last: seed })).lines, lines);
  });

  it(`keeps them for managed runs in at least ${HISTORIES} histories, in which controllers crash, restart and are lost`, async (t) => {
    await playUntil(t, MANAGED_GOALS, true);
  });

  for (const [fault, { breaks }] of Object.entries(OLD_FAULTS))
    it(`breaks "${breaks}" when ${fault}`, async () => {
      let report = await play({ first: 1, last: BATCH, fault });
      // A fault may break another promise in an earlier history, which must be sound without it.
      while (report.violation && report.violation.invariant !== breaks && report.seed < BATCH) {
        requireKept(await play({ first: report.seed, last: report.seed }));
        report = await play({ first: report.seed + 1, last: BATCH, fault });
      }
      assert.equal(report.violation?.invariant, breaks);
      assert.throws(() => requireKept(report), new RegExp(`SEEDS=${report.seed} `));
    });
});
