/** `SEEDS=97` prints one history, and `SEEDS=1-20000` plays these in the place of all tests. With `MANAGED=1`, they are those of managed runs. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { GOALS, MANAGED_GOALS, missed } from "./goals.ts";
import { OLD_FAULTS } from "./old-faults.ts";
import { BATCH, play, playAll, requireKept } from "./play.ts";

const HISTORIES = 500;
const MANAGED_HISTORIES = 300;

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

  it(`keeps its promises in ${HISTORIES} histories, which have every event and phase`, async () => {
    const goals = GOALS.filter((goal) => !goal.startsWith("crash"));
    assert.deepEqual(missed(goals, await playAll(1, HISTORIES)), []);
  });

  it("has the same history for a seed, whether or not others were played before", async () => {
    const { seed, lines } = await play(1, 30);
    assert.deepEqual((await play(seed, seed)).lines, lines);
  });

  it(`keeps them for managed runs in ${MANAGED_HISTORIES} histories, in which controllers crash, restart and are lost`, async () => {
    assert.deepEqual(missed(MANAGED_GOALS, await playAll(1, MANAGED_HISTORIES, true)), []);
  });

  for (const [fault, { breaks }] of Object.entries(OLD_FAULTS))
    it(`breaks "${breaks}" when ${fault}`, async () => {
      const report = await play(1, BATCH, fault);
      assert.equal(report.violation?.invariant, breaks);
      assert.throws(() => requireKept(report), new RegExp(`SEEDS=${report.seed} `));
    });
});
