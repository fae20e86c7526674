import assert from "node:assert/strict";
import { it } from "node:test";
import { stateOf } from "../src/consumer/list.ts";

it("a run is listed as done only if it is known to have succeeded", () => {
  const out = { paint: (_: string, text: string) => text } as never;
  assert.deepEqual(
    [undefined, "Success", "TimeLimit", "Stopped", "NonZeroExit"].map((outcome) =>
      stateOf(out, { state: "completed" }, outcome),
    ),
    ["ended", "done", "time limit", "stopped", "failed"],
  );
});
