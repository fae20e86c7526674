/** `SEEDS=7` prints one history, and `SEEDS=1-2000` plays more. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { sized } from "../../../../test/kit/sizes.ts";
import { missed } from "./goals.ts";
import { JOB_GOALS } from "./jobs/events.ts";
import { BATCH, play, requireKept } from "./play.ts";

it("loses, mixes and repeats no job on shared machines, through stops, moves, lost providers and crashes", async () => {
  const [first, last = first] = process.env.SEEDS?.split("-").map(Number) ?? [];
  const enough = first === undefined ? { enough: { seed: sized(5, 100), goals: JOB_GOALS } } : {};
  const report = await play({ first: first ?? 1, last: last ?? BATCH, sharesMachines: true, ...enough });
  if (first !== undefined && first === last) console.log(report.lines.join("\n"));
  requireKept(report, false, "jobs");
  if (first === undefined) assert.deepEqual(missed(JOB_GOALS, [report]), []);
});
