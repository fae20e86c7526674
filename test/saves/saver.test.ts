/** The judge itself must be right: here its savers run without Dekuper, as they would at home. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { rowOf, SAVERS, type Saver } from "./matrix.ts";
import { isRegression, passes, verdictOfWorkers } from "./verdict.ts";

async function trained(KIND: Saver, more: Record<string, string>) {
  const { workers } = SAVERS[KIND];
  const SHARED = scratchFolder({ "save-again": "", "save-last": "" });
  const DIR = scratchFolder();
  const env = {
    PATH: process.env.PATH,
    KIND,
    SHARED,
    DIR,
    DEKUPER_OUTPUT_DIR: DIR,
    CADENCE: "often",
    TICK: "0",
    GAP: "0",
    ...more,
  };
  const startWorker = (rank: number) =>
    spawn("sh", [join(import.meta.dirname, "saver.sh")], {
      env: { ...env, NNODES: `${workers}`, NODE_RANK: `${rank}` },
    });
  const start = () =>
    Promise.all(Array.from({ length: workers }, (_, rank) => once(startWorker(rank), "exit")));
  const read = (name: string) => readFileSync(join(SHARED, name), "utf8").trim();
  await start();
  return { DIR, read, restart: () => start().then(() => read("verdict-0")) };
}

describe("a saver", { concurrency: 4 }, () => {
  for (const [saver, { workers, points }] of Object.entries(SAVERS))
    it(`${saver} loads its last save under any names, and can pause at ${points} points`, async () => {
      for (const names of [{}, { SUFFIX: ".x7", PREFIX: "k3-" }]) {
        const { read, restart } = await trained(saver as Saver, { FAULT: "none", ...names });
        assert.deepEqual([await restart(), read(`saved-4-${workers - 1}`)], ["loaded 4", `${points}`]);
      }
    });

  for (const [saver, POINT, verdict] of [
    ["torch", "1", "broken"],
    ["accelerate", "2", "mixed"],
    ["trainer", "8", "broken"],
    ["lightning", "5", "loaded 3"],
  ] as const)
    it(`${saver} reports "${verdict}" after a kill at point ${POINT}`, async () => {
      assert.equal(await (await trained(saver, { FAULT: "kill", POINT })).restart(), verdict);
    });

  it("notices a missing row before its position", async () => {
    const { DIR, restart } = await trained("torch", { FAULT: "none", SIDE: "rows" });
    assert.equal(await restart(), "loaded 4");
    rmSync(join(DIR, "row-16"));
    assert.equal(await restart(), "skips-rows");
  });
});

describe("a verdict", () => {
  it("is a mix if the workers load different saves", () => {
    assert.equal(verdictOfWorkers(["loaded 3", "loaded 2"]), "mixed");
    assert.equal(verdictOfWorkers(["loaded 3", "broken"]), "broken");
  });

  it("passes without a save only if the script had finished none", () => {
    const row = rowOf(1, "torch", "stop");
    const withCadence = (CADENCE: "often" | "once") => ({ ...row, env: { ...row.env, CADENCE } });
    assert.deepEqual(
      [passes(withCadence("once"), "loaded 0"), passes(withCadence("often"), "loaded 0")],
      [true, false],
    );
  });

  it("is a regression if it is worse than every recorded one", () => {
    assert.ok(isRegression("loaded 2", ["loaded 3", "loaded 4"]) && isRegression("mixed", ["loaded 0"]));
    assert.ok(!isRegression("loaded 2", ["loaded 3", "loaded 2"]) && !isRegression("mixed", []));
  });
});
