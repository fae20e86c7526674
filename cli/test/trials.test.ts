import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { environmentOf, parseTaskFile, readMetrics } from "@dekuper/protocol";
import { compare, taskOfTrial, trialsOf } from "../src/running/trials.ts";

describe("the trials of a sweep", () => {
  it("are every combination of the values", () => {
    assert.deepEqual(trialsOf(["lr=1e-3,1e-4", "epochs=1"]), [
      { lr: "1e-3", epochs: "1" },
      { lr: "1e-4", epochs: "1" },
    ]);
    for (const wrong of ["lr", "lr=", "1e-3,1e-4"])
      assert.throws(() => trialsOf([wrong]), /expected lr=1e-3,1e-4/);
    const many = Array.from({ length: 17 }, (_, value) => value).join();
    assert.throws(() => trialsOf([`a=${many}`, `b=${many}`]), /got 289 trials, expected at most 256/);
  });

  it("set the task file's own variable, whatever its case", () => {
    const fileOf = (env: string) => parseTaskFile(`name: x\nenv: ${env}\nresources: { duration: 1m }\n`);
    for (const env of ["[LR, A=1]", "{ LR: 5, A: 1 }"]) {
      const task = taskOfTrial(fileOf(env), 3, { lr: "1e-3", new: "2" });
      assert.equal(task.name, "x-3");
      assert.deepEqual(environmentOf(task), { LR: "1e-3", A: "1", new: "2" });
    }
  });

  it("are compared by their last figures, the best first", () => {
    const trial = (values: Record<string, string>, text: string) => ({ values, figures: readMetrics(text) });
    const trials = [
      trial({ lr: "1" }, '{"step": 1, "lr": 1, "loss": 0.1}\n{"step": 2, "loss": 3}'),
      trial({ lr: "2" }, ""),
      trial({ lr: "3" }, '{"step": 2, "loss": 2, "accuracy": 0.5}'),
    ];
    const order = (metric?: string) => compare(trials, metric).ranked.map(({ values }) => values.lr);
    assert.equal(compare(trials).metric, "loss");
    assert.deepEqual(order(), ["3", "1", "2"]);
    assert.deepEqual(order("accuracy")[0], "3");
  });
});
