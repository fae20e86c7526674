import assert from "node:assert/strict";
import { it } from "node:test";
import { formatRunState } from "../../src/runs/run-view.ts";

it("a run is listed as done only if it is known to have succeeded", () => {
  const out = { paint: (_: string, text: string) => text } as never;
  assert.deepEqual(
    ([undefined, "succeeded", "time-limit", "stopped", "failed"] as const).map((kind) =>
      formatRunState(out, { phase: "ended", state: "completed" }, kind),
    ),
    ["ended", "done", "time limit", "stopped", "failed"],
  );
});
