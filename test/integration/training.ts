/** The examples with real torch. Each import of it takes seconds, so one pod runs them all. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { METRICS_FILE, type MetricPoint, readMetrics } from "@dekuper/protocol";
import type { TestMarket } from "../kit/market.ts";
import { root } from "../lib/run-suite.ts";

export function testTorchExamples(network: TestMarket): void {
  it("with real torch", async (t) => {
    const consumer = await network.consumer();
    const inputs = [
      join(import.meta.dirname, "examples.py"),
      ...["train-ddp", "tiny-lm"].map((name) => join(root, "examples", name)),
    ];
    const run = await consumer.start({
      script: "python3 -u examples.py",
      resources: { memory: "2Gi", storage: "256Mi", duration: "30m" },
      more: { template: "pytorch", inputs, env: { OMP_NUM_THREADS: "1" } },
    });
    const { statement, output, log } = await consumer.result(run);
    assert.equal(statement.outcome, "Success", log);
    const curve = (name: string) =>
      readMetrics(output.get(`${name}/${METRICS_FILE}`) ?? "").get("loss") ?? [];

    await t.test("train-ddp has the same loss in four processes as in one, within rounding", () => {
      const four = curve("ddp-four");
      assert.equal(four.length, 20);
      assertClose(four, curve("ddp-alone"));
      assert.ok((four[19]?.value ?? 1) < (four[0]?.value ?? 0) / 4, "it learns");
    });

    await t.test("train-ddp resumes in two processes, with the same loss as one without a break", () => {
      assert.match(log, /^resuming at step 101$/m);
      assertClose(curve("ddp-resumed"), curve("ddp-alone"));
    });

    await t.test("tiny-lm goes on from its checkpoint, with the same loss as without a break", () => {
      assert.match(log, /^resuming at step 51$/m);
      assert.equal(curve("tune-whole").length, 7);
      assertClose(curve("tune-resumed"), curve("tune-whole"));
    });
  });
}

function assertClose(got: readonly MetricPoint[], expected: readonly MetricPoint[]): void {
  const stepsOf = (points: readonly MetricPoint[]) => points.map(({ step }) => step);
  assert.deepEqual(stepsOf(got), stepsOf(expected));
  for (const [index, { step, value }] of got.entries())
    assert.ok(Math.abs(value - (expected[index]?.value ?? 0)) < 0.00001, `step ${step}: ${value}`);
}
