import assert from "node:assert/strict";
import { it } from "node:test";
import type { Proposal } from "@dekuper/client";
import { resumeFields } from "../../src/runs/plan/resume-messages.ts";
import { wrapAndElide } from "../../src/runs/plan/short-plan.ts";

it("a command that is too long for the plan keeps its program and its last arguments", () => {
  const command = `python run.py ${"--config-dir configs ".repeat(20)}algorithm.lr=0.01 seed=3`;
  for (const most of [1, 3]) {
    const lines = wrapAndElide(command, 60, most);
    assert.ok(lines.length === most && lines.every((line) => line.length <= 60), lines.join("\n"));
    assert.match(lines.join(" "), /^python run\.py … .*algorithm\.lr=0\.01 seed=3$/);
  }
  assert.deepEqual(wrapAndElide("cd a\npython b.py \\\n  c=1", 60, 1), ["cd a; python b.py c=1"]);
  assert.deepEqual(wrapAndElide("x".repeat(99), 30, 1), [`${"x".repeat(10)} … ${"x".repeat(17)}`]);
});

it("a resume from plain files says that the command must load them", () => {
  const textOf = (checkpointFiles: number, restartCommand?: string[]) =>
    resumeFields({
      resume: { from: "0x12", checkpointFiles, files: 8, bytes: 1, changedInputs: [], notes: [] },
      task: { spec: { restartCommand } } as Proposal["task"],
    }).join();
  assert.match(textOf(0), /8 saved files.*\nUnless the command loads them itself, it starts over/);
  assert.doesNotMatch(textOf(1) + textOf(0, ["resume"]), /starts over/);
});
