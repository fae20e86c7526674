import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { whyNotKept } from "@dekuper/client";
import type { TaskSpec } from "@dekuper/protocol";
import type { PreparedTask } from "../../../src/task/task.ts";
import { address, aRun, aSpec } from "../../builders.ts";

const spec = aSpec({ keep: 900, env: { TOKEN: "one", LR: "1" }, network: ["github", "wandb"] });
const run = { ...aRun({ ratePerHour: 10n }), spec, secrets: ["TOKEN"] };
const whyNot = (change: Partial<TaskSpec>, more: Partial<PreparedTask> = {}) =>
  whyNotKept(run, { spec: { ...spec, ...change }, secrets: run.secrets, ...more } as PreparedTask);

describe("a kept machine", () => {
  it("takes a task with other plain variables, and the same hosts in another order", () => {
    assert.equal(whyNot({ env: { TOKEN: "one", LR: "2" }, network: ["wandb", "github"] }), undefined);
  });

  it("does not take a task with other, more or fewer secrets", () => {
    assert.equal(whyNot({ env: { TOKEN: "two", LR: "1" } }), "secrets");
    assert.equal(whyNot({}, { secrets: ["TOKEN", "LR"] }), "secrets");
    assert.equal(whyNot({ env: { LR: "1" } }, { secrets: [] }), "secrets");
  });

  it("does not take a task that needs other pods", () => {
    assert.equal(whyNot({ image: spec.image.replace(/ab$/, "cd") }), "image");
    assert.equal(whyNot({ network: ["github"] }), "network");
    assert.equal(whyNot({ network: ["*"] }), "network");
    assert.equal(whyNot({ workers: 2 }), "workers");
    assert.equal(whyNot({ remoteInputs: [{ from: "hf://org/model@c0ffee", to: "model" }] }), "inputs");
  });

  it("treats `interruptible: false` as the default", () => {
    assert.equal(whyNot({}, { choice: { interruptible: false } }), undefined);
    assert.equal(whyNot({}, { choice: { interruptible: true } }), "choice of providers");
  });

  it("does not take a task that chooses other providers, or allows a lower price", () => {
    assert.equal(whyNot({}, { choice: { never: [address(1)] } }), "choice of providers");
    assert.deepEqual([whyNot({}, { rateCap: 9n }), whyNot({}, { rateCap: 10n })], ["rate", undefined]);
  });
});
