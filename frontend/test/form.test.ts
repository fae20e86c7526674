import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { readForm, starts } from "../features/submit/form.ts";

const read = (change: Partial<typeof starts.batch>) => readForm({ ...starts.batch, ...change });

describe("the form of a new run", () => {
  it("reads as the task file that the command line takes", () => {
    const { file, problems } = read({
      workers: "4",
      gpus: "8",
      gpuModel: "H100",
      budget: "12",
      idle: "30 m",
      network: "github, *.example.org",
    });
    assert.deepEqual(file?.network, ["github", "*.example.org"]);
    assert.deepEqual(problems, {});
    assert.deepEqual([file?.workers, file?.resources.gpu], [4, "8x H100"]);
    assert.deepEqual([file?.budget, file?.prepaid, file?.idle], ["12", "1h", "30m"]);
  });

  it("refuses a variable without a value, because a browser has no environment", () => {
    const { file, problems } = read({ env: "EPOCHS=3\nTOKEN" });
    assert.deepEqual([file, problems.env], [undefined, "Enter NAME=value on each line."]);
    assert.deepEqual(read({ env: "EPOCHS=3\n" }).file?.env, ["EPOCHS=3"]);
  });

  it("names the field that is wrong", () => {
    for (const text of ["", "x", "1.5", "0", "513"])
      assert.equal(read({ workers: text }).problems.workers, "Enter a whole number from 1 to 512.");
    assert.equal(
      read({ prepaid: "soon" }).problems.prepaid,
      "Enter a duration such as 90s, 30m, 6h or 1h30m.",
    );
    assert.equal(read({ script: " " }).problems.script, "Enter a command or a program.");
  });
});
