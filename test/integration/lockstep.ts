/** The light training of the failure tests: `lockstep/lockstep.py`. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { stopRun } from "@dekuper/client";
import { METRICS_FILE, readMetrics, type TaskFile } from "@dekuper/protocol";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import type { Consumer } from "../kit/consumer.ts";
import { TrainingWatch } from "../kit/training-watch.ts";

/** Starts the training at these providers. Returns when each has a checkpoint with some steps. */
export async function startLockstep(
  consumer: Consumer,
  at: readonly LocalProvider[],
  { lostAfter, ...more }: Pick<TaskFile, "workers"> & { readonly lostAfter?: number } = {},
): Promise<TrainingWatch> {
  const change = { ...more, providers: at.length };
  const watch = await TrainingWatch.start(consumer, join(import.meta.dirname, "lockstep"), change, {
    at,
    lostAfter,
  });
  await watch.until("third step", () => watch.step >= 3);
  await watch.newCheckpoints();
  return watch;
}

/** Stops the training. Checks that its curve has every step, and that repeated steps came out as before. */
export async function assertOneCurve(watch: TrainingWatch): Promise<void> {
  const { consumer, run, step } = watch;
  await stopRun({ ...consumer.session, run });
  const { statement, output } = await consumer.result(run);
  assert.equal(statement.outcome, "Stopped");
  const curve = readMetrics(output.get(METRICS_FILE) ?? "").get("loss") ?? [];
  assert.ok(curve.length >= step - 1, `the curve has ${curve.length} of ${step} steps`);
  assert.ok(
    curve.every(({ step }, index) => step === index + 1),
    "no step is missing",
  );
  for (const { step, losses } of watch.repeated())
    assert.equal(new Set(losses).size, 1, `step ${step}: ${losses.join(" and ")}`);
}
