import { deepEqual, doesNotMatch, equal, match } from "node:assert/strict";
import { describe, it } from "node:test";
import { kindsOf, prepared } from "../../../client/test/prepared.ts";

const kindsFor = async (command: string | readonly string[], more = "", inputs = {}): Promise<string[]> =>
  kindsOf(await prepared(`command: ${JSON.stringify(command)}\n${more}`, { inputs }));

describe("a variable under env", () => {
  it("keeps a reference as written, and the warning says how to pass the shell's value", async () => {
    for (const value of [`\${HF_TOKEN}`, "$HF_TOKEN"])
      for (const env of [`\n  HF_TOKEN: ${value}`, `\n  - HF_TOKEN=${value}`]) {
        const task = await prepared(`command: a\nenv:${env}`, { env: { HF_TOKEN: "from-the-shell" } });
        equal(task.spec.env.HF_TOKEN, value);
        match(task.warnings?.[0]?.message ?? "", /stays as written.*`env: \[HF_TOKEN\]`/);
        doesNotMatch(JSON.stringify(task.warnings), /from-the-shell/);
      }
  });

  it("gets no warning for a dollar sign that is no reference", async () => {
    deepEqual(await kindsFor("a", "env:\n  A: pa$sword\n  B: $5\n  C: ^a$"), []);
  });

  it("gets a warning if it has no value here or in the shell", async () => {
    const task = await prepared("command: a\nenv: { A: , B: , C: '' }", { env: { B: "" } });
    deepEqual(kindsOf(task), ["env-not-set"]);
    match(task.warnings?.[0]?.message ?? "", /does not set A,/);
  });
});
