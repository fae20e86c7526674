/** `SEEDS=7` prints one history, and `SEEDS=1-2000` plays more. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { sized } from "../../../../test/kit/sizes.ts";
import { missed } from "./goals.ts";
import { BATCH, play, requireKept } from "./play.ts";
import { SWEEP_GOALS } from "./sweeps/events.ts";

it("pays for no trial twice while a sweep is widened, narrowed, edited, interrupted, resumed and repeated", async () => {
  const [first, last = first] = process.env.SEEDS?.split("-").map(Number) ?? [];
  const enough = first === undefined ? { enough: { seed: sized(5, 100), goals: SWEEP_GOALS } } : {};
  const report = await play({ first: first ?? 1, last: last ?? BATCH, isSweep: true, ...enough });
  if (first !== undefined && first === last) console.log(report.lines.join("\n"));
  requireKept(report, false, "sweeps");
  if (first === undefined) assert.deepEqual(missed(SWEEP_GOALS, [report]), []);
});
