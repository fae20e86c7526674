import assert from "node:assert/strict";
import { it } from "node:test";
import { gpusOfRun } from "@dekuper/client/internal/offers";
import { describeResult, trialStateOf } from "@dekuper/client/internal/tasks";
import { END_RULES, type EndKind } from "../../../packages/client/src/model/ends.ts";
import { formatRunState } from "../../src/runs/run-view.ts";

const out = { paint: (_: string, text: string) => text } as never;

it("a run is listed as succeeded only if that is known", () => {
  assert.deepEqual(
    ([undefined, "succeeded", "time-limit", "stopped", "failed"] as const).map((kind) =>
      formatRunState(out, { phase: "ended", state: "completed" }, kind),
    ),
    ["ended", "succeeded", "time limit", "stopped", "failed"],
  );
});

it("a run and a trial that ended alike get the same word", () => {
  for (const kind of Object.keys(END_RULES) as EndKind[])
    assert.equal(
      formatRunState(out, { phase: "ended", state: "completed" }, kind),
      describeResult(trialStateOf("ended", kind), kind),
    );
});

it("a run without an outcome is named by its phase, or by its state on the chain", () => {
  const runs = [
    ["hiring", "waiting"],
    ["warm", "running"],
    ["ended", "left"],
    ["ended", "waiting"],
    ["ended", "stopped"],
  ] as const;
  assert.deepEqual(
    runs.map(([phase, state]) => formatRunState(out, { phase, state })),
    ["launching", "kept", "no result", "not ordered", "stopped"],
  );
});

it("a run's GPUs are counted over all its workers and providers", () => {
  const [two, other] = [
    { gpu: "2x H100 80GB", workers: 2 },
    { gpu: "2x L4 24GB", workers: 1 },
  ];
  assert.deepEqual([[two], [two, other, two], [{ workers: 3 }]].map(gpusOfRun), [
    "4x H100 80GB",
    "8x H100 80GB + 2x L4 24GB",
    undefined,
  ]);
});
