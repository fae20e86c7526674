import assert from "node:assert/strict";
import { it } from "node:test";
import { summarizeSweep } from "../../../features/runs/listing.ts";

/** Summarizes a sweep whose trials have ended with these losses. */
function sweepWith(...losses: number[]) {
  const runs = losses.map((_, at) => ({
    name: `fit-${at}`,
    cost: 0n,
    phase: "ended",
    local: { id: `0x${at}`, trial: { values: { LR: `${at}` } } },
  }));
  const entries = losses.map(
    (value, at) => [`0x${at}`, { last: new Map([["loss", [{ step: 1, value }]]]) }] as const,
  );
  return summarizeSweep("id", "fit", runs as never, new Map(entries) as never);
}

it("a sweep's row names no best trial if all have the same loss, and still shows that loss", () => {
  assert.partialDeepStrictEqual(sweepWith(0.3, 0.3), { best: undefined, isTied: true, value: 0.3 });
  assert.partialDeepStrictEqual(sweepWith(0.3, 0.2), { best: { LR: "1" }, isTied: false, value: 0.2 });
});
