import assert from "node:assert/strict";
import { it } from "node:test";
import type { TaskSpec } from "@dekuper/protocol";
import { environmentOf } from "../../../src/cluster/agents/environment.ts";
import { bytes32 } from "../../storage/journal/builders.ts";
import { aTaskSpec } from "../../task-spec.ts";

const place = { taskId: bytes32(0x33), attempt: 1, rank: 0, addresses: ["10.0.0.1"] };

for (const [when, spec, wanted] of [
  ["has no network", {}, "0"],
  ["reaches only a package index", { network: ["pypi"] }, "0"],
  ["turns the Hub off", { network: ["*"], env: { HF_HUB_OFFLINE: "true" } }, "0"],
  ["sets it itself", { env: { USE_HUB_KERNELS: "1" } }, "1"],
  ["reaches the Hub", { network: ["huggingface"] }, undefined],
  ["reaches all hosts", { network: ["*"], env: { HF_HUB_OFFLINE: "0" } }, undefined],
] as [string, Partial<TaskSpec>, string | undefined][])
  it(`USE_HUB_KERNELS is ${wanted ?? "unset"} in a task that ${when}`, () => {
    assert.equal(environmentOf(aTaskSpec(spec), place).USE_HUB_KERNELS, wanted);
  });
