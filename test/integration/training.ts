/** The examples with real torch. Each import of it takes seconds, so there are only two runs. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { before, describe, it } from "node:test";
import { METRICS_FILE, type MetricPoint, readMetrics } from "@dekuper/protocol";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import type { Consumer, TestResult } from "../kit/consumer.ts";
import { killWorker } from "../kit/faults.ts";
import { root } from "../lib/run-suite.ts";
import { untilCopied } from "./copies.ts";

/** Trains half of the steps in its first attempt, and then waits for the loss of a pod. */
const IN_TWO_HALVES = `set -e
STEPS=$((ATTEMPT == 1 ? 100 : 200)) torchrun train.py
if [ $ATTEMPT = 1 ]; then [ $NODE_RANK != 0 ] || echo saved > $CHECKPOINT_DIR/half; sleep 1800; fi`;

export function testTorchExamples(consumer: Consumer, provider: LocalProvider): void {
  const at = [provider];

  describe("with real torch", { concurrency: 1 }, () => {
    let examples: TestResult;
    const curve = (name: string) => lossOf(examples, `${name}/${METRICS_FILE}`);
    before(async () => {
      const inputs = [
        join(import.meta.dirname, "examples.py"),
        ...["train-ddp", "tiny-lm"].map((name) => join(root, "examples", name)),
      ];
      const run = await consumer.start({
        at,
        script: "python3 -u examples.py",
        resources: { memory: "2Gi", storage: "256Mi", duration: "30m" },
        more: { template: "pytorch", inputs, env: { OMP_NUM_THREADS: "1" } },
      });
      examples = await consumer.result(run);
    });

    it("train-ddp has the same loss in four processes as in one, within rounding", () => {
      const four = curve("ddp-four");
      assert.equal(four.length, 20);
      assertClose(four, curve("ddp-alone"));
      assert.ok((four[19]?.value ?? 1) < (four[0]?.value ?? 0) / 4, "it learns");
    });

    it("tiny-lm goes on from its checkpoint, with the same loss as without a break", () => {
      assert.match(examples.log, /^resuming at step 51$/m);
      assert.equal(curve("tune-whole").length, 7);
      assertClose(curve("tune-resumed"), curve("tune-whole"));
    });

    it("train-ddp on two workers goes on after a pod is lost, with the same loss as one process", async () => {
      const resources = { cpu: 1, memory: "1Gi", storage: "1Gi", duration: "30m" };
      const run = await consumer.startExample(
        "train-ddp",
        { workers: 2, command: IN_TWO_HALVES, resources },
        at,
      );
      await untilCopied(consumer, run, "checkpoint", "half", "saved\n");
      await killWorker(consumer, run, 0);
      const result = await consumer.result(run);
      assert.match(result.log, /^resuming at step 101$/m);
      assertClose(lossOf(result, METRICS_FILE), curve("ddp-alone"));
    });
  });
}

function lossOf({ statement, output, log }: TestResult, path: string): readonly MetricPoint[] {
  assert.equal(statement.outcome, "Success", log);
  return readMetrics(output.get(path) ?? "").get("loss") ?? [];
}

function assertClose(got: readonly MetricPoint[], expected: readonly MetricPoint[]): void {
  const stepsOf = (points: readonly MetricPoint[]) => points.map(({ step }) => step);
  assert.deepEqual(stepsOf(got), stepsOf(expected));
  for (const [index, { step, value }] of got.entries())
    assert.ok(Math.abs(value - (expected[index]?.value ?? 0)) < 0.00001, `step ${step}: ${value}`);
}
