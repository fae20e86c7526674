import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { StepHistory } from "../../../src/leases/progress/step-history.ts";
import { TrainingStepReader } from "../../../src/leases/progress/step-reader.ts";

/** Reads pieces of a log, by their times. */
function stepsIn(pieces: Record<number, string>) {
  const reader = new TrainingStepReader();
  for (const [at, text] of Object.entries(pieces)) reader.read(Buffer.from(text), Number(at));
  return reader.steps;
}

it("a save belongs to the step that was logged with it, however many have followed", () => {
  const history = new StepHistory();
  for (const step of [4, 5, 5, 6, 7]) history.add(step, step * 1_000);
  assert.deepEqual(
    [1_000, 4_900, 5_300, 60_000].map((time) => history.stepAt(time)),
    [undefined, 5, 5, 7],
  );
});

describe("the steps in a log", () => {
  it("are found in nanoGPT's lines, also across pieces, but not in its settings", () => {
    const log = {
      1: "max_iters = 500\nwarmup_step: 99\n",
      5: "step 0: train loss 4.2\niter 0: loss 4.2\nit",
      9: "er 10: loss 3.1\n",
    };
    assert.deepEqual(stepsIn(log), { first: 0, firstAt: 5, last: 10, lastAt: 9, stalled: 0 });
  });

  it("are found in the bar of a Trainer that resumes, and not in that of its evaluation", () => {
    const bar = (done: number, all: number) => ` 40%|████  | ${done}/${all} [00:01<00:02,  9.1it/s]\r`;
    const log = {
      1: bar(0, 100),
      2: bar(41, 100),
      3: [1, 2, 3, 4, 500].map((done) => bar(done, 500)).join(""),
      4: bar(50, 100),
    };
    assert.deepEqual(stepsIn(log), { first: 41, firstAt: 2, last: 50, lastAt: 4, stalled: 0 });
  });

  it("have stalled if they came late, but not if only the log did", () => {
    assert.equal(stepsIn({ 0: "step 0\n", 10: "step 10\n", 100: "step 20\n" })?.stalled, 80);
    assert.equal(stepsIn({ 0: "step 0\n", 10: "step 10\n", 100: "step 20\nstep 100\n" })?.stalled, 0);
  });

  it("count for nothing if each epoch begins at 1", () => {
    const epoch = [1, 2, 3, 4, 5, 6].map((step) => `step ${step}\n`).join("");
    assert.equal(stepsIn({ 1: epoch, 2: epoch, 3: "step 7\n" }), undefined);
  });
});
