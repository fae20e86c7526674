import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { readTaskFile } from "@dekuper/client/node";
import { Program } from "../kit/program.ts";

it("dekuper.pool passes its tests on loopback", async (t) => {
  await using tests = new Program("python3", ["-B", join(import.meta.dirname, "test_pool.py"), "--verbose"], {
    env: { PYTHONPATH: join(import.meta.dirname, "../../packages/python") },
  });
  const said = await tests.said();
  t.diagnostic(/Ran [1-9]\d* tests/.exec(said)?.[0] ?? assert.fail(said));
});

it("the example for GPUs, which no test can run, is a valid task file", async () => {
  const { roles = {} } = await readTaskFile(join(import.meta.dirname, "../../examples/rl/gpu.yaml"));
  assert.deepEqual(Object.keys(roles), ["trainer", "rollout"]);
  assert.equal(Number(roles.rollout?.resources?.capability), 8);
});
