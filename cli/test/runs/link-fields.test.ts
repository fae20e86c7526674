import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { prepared } from "../../../packages/client/test/prepared.ts";
import { bandwidthFields, estimateModelSyncs } from "../../src/runs/plan/link-fields.ts";

it("the plan of a script with dekuper.torch says how many syncs fit, and when one provider is better", async () => {
  const planOf = async (script: string) => ({
    task: await prepared("command: torchrun a.py\nproviders: 3", { inputs: { "a.py": script } }),
    hires: 3,
    ways: [{ between: ["0x1", "0x2"] as const, bytesPerSecond: 250_000_000, roundTripMs: 100 }],
  });
  const found = await planOf("import dekuper.torch\n");
  assert.match(
    bandwidthFields(found).at(-1)?.join(": ") ?? "",
    /^syncs: up to 160 with 1B parameters; above 3\.8B, one provider is better$/,
  );
  const library = readFileSync(
    new URL("../../../packages/python/dekuper/torch/pace.py", import.meta.url),
    "utf8",
  );
  assert.ok(library.includes(`\nMAX_OVERHEAD_FRACTION = ${estimateModelSyncs(found)?.share}\n`));
  assert.equal(estimateModelSyncs(await planOf("import torch\n")), undefined);
});
