import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { unseenProgramIn } from "../../../src/task/command/unseen-program.ts";

const sources = ["a.py", "src/pkg/train.py", "tool/__main__.py"].map((path) => ({ path, text: "" }));

describe("a program whose code the plan cannot read", () => {
  it("is found behind wrappers, other commands and inline scripts", () => {
    for (const [command, program] of [
      ["trl sft --model x", "trl"],
      ["A=1 uv run litgpt finetune", "litgpt"],
      ["python a.py && trl sft", "trl"],
      ["python -m lm_eval", "lm_eval"],
      ["accelerate launch -m axolotl.cli.train", "accelerate"],
      ["bash -c 'cd src; tune run'", "tune"],
      ["make train", "make"],
    ] as const)
      assert.equal(unseenProgramIn(command, sources), program, command);
    assert.equal(unseenProgramIn("sh run.sh", [{ path: "run.sh", text: "set -e\ntrl sft" }]), "trl");
  });

  it("is not the project's own code, or ordinary shell syntax", () => {
    for (const command of [
      "torchrun -m pkg.train",
      "python -m tool",
      "uv sync && uv run a.py | tee log",
      "python -c 'print(1)'",
      'step() { echo "$1"; }\nfor n in $(seq 3); do if [ -e x ]; then step $n; fi; done',
      "case $1 in\nsmall) $PYTHON a.py;;\nesac",
    ])
      assert.equal(unseenProgramIn(command, sources), undefined, command);
  });
});
