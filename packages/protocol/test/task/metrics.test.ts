import assert from "node:assert/strict";
import { it } from "node:test";
import { readMetrics } from "../../src/task/metrics.ts";

it("metrics.jsonl gives a curve for each figure; after a restart the newer line of a step counts", () => {
  const lines = [
    { step: 1, loss: 3, note: "warm" },
    { step: 2, loss: 9, samplesPerSecond: 10 },
    "Traceback",
    { loss: 1 },
    { step: 2, "\u001b]0;title\u0007": 1 },
    { step: 2, loss: 2, samplesPerSecond: 20 },
  ];
  const text = `${lines.map((line) => JSON.stringify(line)).join("\n")}\n{"step": 3, "lo`;
  assert.deepEqual(
    [...readMetrics(text)],
    [
      [
        "loss",
        [
          { step: 1, value: 3 },
          { step: 2, value: 2 },
        ],
      ],
      ["samplesPerSecond", [{ step: 2, value: 20 }]],
    ],
  );
});
