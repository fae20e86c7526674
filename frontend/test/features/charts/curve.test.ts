import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { thinned } from "@dekuper/protocol";
import { formatMetricValue, smoothPoints } from "../../../features/charts/curve.ts";

const curve = (values: readonly number[]) => values.map((value, at) => ({ step: 10 * at, value }));

describe("a curve of a training", () => {
  it("keeps each peak and both ends when it has too many points to draw", () => {
    const values = Array.from({ length: 100_000 }, (_, at) => (at === 54_321 ? 99 : 1 / (at + 1)));
    const drawn = thinned(curve(values), 600);
    assert.ok(drawn.length <= 602, `${drawn.length} points`);
    assert.ok(drawn.some(({ value }) => value === 99));
    assert.deepEqual([drawn[0]?.step, drawn.at(-1)?.step], [0, 999_990]);
  });

  it("is smoothed without a bias towards 0", () => {
    assert.deepEqual(smoothPoints(curve([4, 1]), 0.5), curve([4, 2]));
  });

  it("is smoothed and thinned around values that are no number, and keeps where such an end begins", () => {
    assert.deepEqual(smoothPoints(curve([4, Number.NaN, 1]), 0.5), curve([4, Number.NaN, 2]));
    const values = [1, Number.NaN, 9, 2, ...Array<number>(4).fill(Number.NaN)];
    assert.deepEqual(
      thinned(curve(values), 4).map(({ value }) => value),
      [1, 9, 2, Number.NaN, Number.NaN],
    );
  });

  it("shows four digits of a value", () => {
    assert.deepEqual([0.123456, 1234.56, 0.00002].map(formatMetricValue), ["0.1235", "1,235", "2e-5"]);
  });
});
