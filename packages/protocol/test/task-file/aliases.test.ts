import assert from "node:assert/strict";
import { it } from "node:test";
import { parseTaskFile } from "../../src/task-file/read.ts";

const withRoles = (...roles: string[]) =>
  parseTaskFile(`template: batch\nduration: 5m\nroles:\n${roles.map((role) => `  ${role}\n`).join("")}`)
    .roles;

it("the most roles that a task may have share their resources and variables through anchors", () => {
  const roles = withRoles(
    "r0: { command: ls, resources: &small { cpu: 1, memory: 64Mi }, env: &env { V: 3.10 } }",
    ...Array.from({ length: 63 }, (_, at) => `r${at + 1}: { command: ls, resources: *small, env: *env }`),
  );
  assert.deepEqual(roles?.r63, roles?.r0);
  assert.deepEqual(roles?.r63?.env, { V: "3.10" });
});

it("a role's own fields are added to what it shares, and reach no other role", () => {
  const roles = withRoles(
    "a: &base { command: ls, gpu: 1, resources: &small { cpu: 1 } }",
    "b: { command: ls, resources: *small, memory: 1Gi }",
    "c: { <<: *base, command: pwd }",
  );
  assert.deepEqual(Object.keys(roles?.a?.resources ?? {}).sort(), ["cpu", "gpu"]);
  assert.deepEqual(Object.keys(roles?.b?.resources ?? {}).sort(), ["cpu", "memory"]);
  assert.deepEqual(roles?.c, { ...roles?.a, command: "pwd" });
});

it("an alias without an anchor is refused with its line", () => {
  assert.throws(() => withRoles("a: { command: ls }", "b: { resources: *small }"), /task\.yaml:5: /);
});
