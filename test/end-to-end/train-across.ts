import assert from "node:assert/strict";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { readMetrics } from "@dekuper/protocol";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { Program } from "../kit/program.ts";
import { leftOf } from "../lib/leftovers.ts";
import { checkDemo, type DemoJson } from "./demo-result.ts";

/** Runs `npm run -s demo` with a task file of `examples/train-across`, and checks that it trains and leaves nothing. */
export async function demoTrainsAcross(
  taskFile: string,
  expected: { readonly workers: number; readonly steps: number },
): Promise<void> {
  const state = scratchFolder();
  const args = ["run", "-s", "demo", "--", "--json", "--task", taskFile, "--state", state];
  const demo = await new Program("npm", args).json<DemoJson>();
  try {
    await checkDemo(demo, expected.workers, 2);
    assert.ok(demo.heartbeats.peers >= 1 && demo.heartbeats.received >= 1, "the two nodes hear each other");
    const loss = readMetrics(await readFile(demo.metricsPath ?? "", "utf8")).get("loss") ?? [];
    assert.equal(loss.at(-1)?.step, expected.steps);
    assert.ok((loss.at(-1)?.value ?? 9) < (loss[0]?.value ?? 0), "it learns");
    assert.deepEqual(await leftOf(state), []);
  } finally {
    await rm(join(demo.outputPath, "..", ".."), { recursive: true, force: true });
  }
}
