/** `SEEDS=7` prints one history, and `SEEDS=1-2000` plays more. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { sized } from "../../../../test/kit/sizes.ts";
import { missed } from "./goals.ts";
import { MODEL_GOALS } from "./models/events.ts";
import { BATCH, play, requireKept } from "./play.ts";

it("loses no downloaded model while runs of two projects are launched, resumed, deleted and left alone for months", async () => {
  const [first, last = first] = process.env.SEEDS?.split("-").map(Number) ?? [];
  const enough = first === undefined ? { enough: { seed: sized(5, 100), goals: MODEL_GOALS } } : {};
  const report = await play({ first: first ?? 1, last: last ?? BATCH, hasFolders: true, ...enough });
  if (first !== undefined && first === last) console.log(report.lines.join("\n"));
  requireKept(report, false, "models");
  if (first === undefined) assert.deepEqual(missed(MODEL_GOALS, [report]), []);
});
