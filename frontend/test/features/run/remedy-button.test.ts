import assert from "node:assert/strict";
import { it } from "node:test";
import { anyPackage, msg, onCommandLine } from "@dekuper/protocol";
import { taskFileOf } from "../../../features/draft/draft.ts";
import { EXAMPLES } from "../../../features/draft/examples.ts";
import { buttonFor, describeRemedy } from "../../../features/run/remedy-button.ts";

it("a remedy's button makes its change in the draft", () => {
  for (const [name, value, label, changed] of [
    ["with", "scikit-learn", "Install scikit-learn", { setup: "pip install scikit-learn" }],
    ["with", "numpy<2.0", "Install numpy<2.0", { setup: "pip install 'numpy<2.0'" }],
    ["gpu", "2x 80GB+", "Use 80 GB", { resources: { gpu: "2x 80GB+" } }],
    ["network", "huggingface", "Allow huggingface", { network: ["huggingface"] }],
    ["env", "WANDB_API_KEY", "Add WANDB_API_KEY", { env: { WANDB_API_KEY: null } }],
    ["memory", "64Gi", "Use 64 GB of memory", { resources: { memory: "64Gi" } }],
    ["duration", "1h30m", "Allow 1h 30m", { resources: { duration: "1h30m" } }],
  ] as const) {
    const button = buttonFor({ cause: "", setting: { name, value } });
    assert.equal(button?.label, label);
    assert.partialDeepStrictEqual(taskFileOf(button.apply(EXAMPLES.Script)), changed);
  }
});

it("one button changes a field and the setting that goes with it", () => {
  const field = { path: "resources.shm", value: "8Gi" };
  const button = buttonFor({ cause: "", field, setting: { name: "memory", value: "12Gi" } });
  assert.partialDeepStrictEqual(button && taskFileOf(button.apply(EXAMPLES.Script)), {
    resources: { shm: "8Gi", memory: "12Gi" },
  });
});

it("a step by hand is a sentence without flags, and has no button", () => {
  const remedy = {
    cause: "Python lacks a.",
    step: msg`add it to ${anyPackage()}${onCommandLine(" or --x")}`,
  };
  assert.equal(describeRemedy(remedy), "Python lacks a. Add it to `setup`.");
  assert.equal(buttonFor(remedy), undefined);
});
