import { deepEqual } from "node:assert/strict";
import { describe, it } from "node:test";
import { zeroAddress, zeroHash } from "viem";
import { withCompatibleTorch } from "../../src/task/torch-needs.ts";
import { prepared } from "../prepared.ts";

const IMPORT = "import dekuper.torch\n";
const specOf = async (script: string, more = "") =>
  (await prepared(`command: torchrun a.py\n${more}`, { inputs: { "a.py": script } })).spec;
const leaseWith = (...features: string[]) => ({ taskId: zeroHash, index: 0, node: zeroAddress, features });

describe("a task with dekuper.torch", () => {
  it("needs today's library at several providers, and for what the earlier one cannot do", async () => {
    deepEqual((await specOf(IMPORT)).needs, ["torch"]);
    deepEqual((await specOf("fully_shard(model)", "providers: 2")).needs, undefined);
    for (const [use, more] of [
      ["", "providers: 2"],
      ["", "providers: any\nworkers: 4"],
      ["fully_shard(net)"],
      ["loop.epochs(3)"],
    ])
      deepEqual((await specOf(IMPORT + use, more)).needs, ["torch", "torch-shards"]);
  });

  it("does not take a checkpoint of today's library to a provider with the earlier one", async () => {
    const [spec, today] = [await specOf(IMPORT), [leaseWith("torch", "torch-shards")]];
    deepEqual(withCompatibleTorch(withCompatibleTorch(spec, today), today).needs, ["torch", "torch-shards"]);
    deepEqual(withCompatibleTorch(spec, [leaseWith("torch")]).needs, ["torch"]);
    deepEqual(withCompatibleTorch(await specOf(""), today).needs, undefined);
  });
});
