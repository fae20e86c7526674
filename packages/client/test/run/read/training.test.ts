import assert from "node:assert/strict";
import { test } from "node:test";
import { describeChange } from "../../../src/run/read/training.ts";

test("a changed command shows the words that differ, with the flag before them", () => {
  const command = (from: string, to: string) => describeChange({ setting: "command", from, to });
  assert.equal(
    command("python train.py --lr 0.1 --seed 1", "python train.py --lr 0.01 --seed 1"),
    "command: … --lr 0.1 … → … --lr 0.01 …",
  );
  assert.equal(command("python train.py", "python train.py --amp"), "command: … train.py → … train.py --amp");
  assert.equal(command("python a.py", "torchrun a.py"), "command: python … → torchrun …");
});

test("a changed value is one short line, whatever a note contains", () => {
  assert.equal(describeChange({ setting: "$LR", to: "1" }), "$LR: not set → 1");
  assert.equal(describeChange({ setting: "$A\u001b", from: "", to: "x\n\u001b[2Jy" }), '$A: "" → x [2Jy');
  assert.ok(describeChange({ setting: "$A", from: "x".repeat(999), to: "y" }).length < 80);
});
