import assert from "node:assert/strict";
import { test } from "node:test";
import { environmentOf, parseTaskFile } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { replicasOf } from "../../../packages/client/src/task/roles.ts";
import type { CommandContext } from "../../src/context/context.ts";
import { type TaskFlags, withTaskFlags } from "../../src/task/task-flags.ts";

const FILE = parseTaskFile(`template: pytorch
duration: 1h
roles:
  trainer:
    resources: { gpu: H100, cpu: 8, duration: 2h }
    env: { LR: 1, OWN: a }
    network: [wandb]
    inputs: [train.py]
    setup: echo own
  rollout:
    resources: { cpu: 2, duration: 3h }
`);

async function rolesWith(flags: TaskFlags, file = FILE) {
  const options = flags as CommandContext["options"];
  const changed = await withTaskFlags({ env: {}, options }, "task.yaml", file);
  return replicasOf(changed ?? file, zeroHash).map((replica) => replica.file);
}

test("--duration and --env reach all roles, also those with their own", async () => {
  const roles = await rolesWith({ duration: "5m", env: ["LR=2"] });
  assert.deepEqual(
    roles.map(({ resources }) => resources.duration),
    ["5m", "5m"],
  );
  assert.deepEqual(
    roles.map((role) => environmentOf(role)),
    [{ LR: "2", OWN: "a" }, { LR: "2" }],
  );
});

test("flags that add to a list add to each role's own", async () => {
  const roles = await rolesWith({ allowHost: ["github"], input: ["hf://org/model"], setup: ["echo more"] });
  assert.deepEqual(
    roles.map(({ network }) => network),
    [["wandb", "github"], ["github"]],
  );
  assert.deepEqual(
    roles.map(({ inputs }) => inputs?.length),
    [2, 1],
  );
  assert.match(String(roles[0]?.setup), /echo own.*echo more/s);
  assert.match(String(roles[1]?.setup), /^(?!.*echo own).*echo more/s);
});

test("--rebuild applies to the roles that have a setup", async () => {
  const [trainer, rollout] = await rolesWith({ rebuild: true });
  assert.match(String(trainer?.setup), /--rebuild/);
  assert.equal(rollout?.setup, undefined);
  await assert.rejects(rolesWith({ rebuild: true }, { ...FILE, roles: { a: {}, b: {} } }), /no setup/);
});

test("a flag that some roles override is warned of, and one that all override is refused", async () => {
  const roles = await rolesWith({ gpu: "L40S" });
  assert.deepEqual(
    roles.map(({ resources }) => resources.gpu),
    ["H100", "L40S"],
  );
  assert.equal(
    roles[0]?.flagWarnings?.[0]?.message,
    "--gpu applies only to rollout. The task file sets another for trainer.",
  );
  await assert.rejects(rolesWith({ cpu: "4" }), /--cpu would have no effect/);
  await assert.rejects(rolesWith({ keep: "5m" }), /none in a task with roles/);
});
