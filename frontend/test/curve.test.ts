import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { formatFigure, nearestTo, placeOf, rangeOf, thinned } from "../features/charts/curve.ts";

const curve = (values: readonly number[]) => values.map((value, at) => ({ step: 10 * at, value }));

describe("a curve of a training", () => {
  it("lies between its lowest and its highest value, from the first step to the last", () => {
    const points = curve([4, 2, 1]);
    const places = points.map((point) => placeOf(point, rangeOf(points)));
    assert.deepEqual(
      [places[0], places[2]],
      [
        { x: 0, y: 0 },
        { x: 100, y: 100 },
      ],
    );
    assert.equal(places[1]?.x, 50);
  });

  it("lies in the middle while there is one point, or one value", () => {
    for (const points of [curve([3]), curve([3, 3])]) {
      const [first] = points;
      assert.equal(first && placeOf(first, rangeOf(points)).y, 50);
    }
  });

  it("keeps each peak and both ends when it has too many points to draw", () => {
    const values = Array.from({ length: 100_000 }, (_, at) => (at === 54_321 ? 99 : 1 / (at + 1)));
    const drawn = thinned(curve(values), 600);
    assert.ok(drawn.length <= 602, `${drawn.length} points`);
    assert.ok(drawn.some(({ value }) => value === 99));
    assert.deepEqual([drawn[0]?.step, drawn.at(-1)?.step], [0, 999_990]);
  });

  it("gives the point that is nearest to the pointer", () => {
    const points = curve([1, 2, 3]);
    assert.deepEqual(
      [0, 30, 99].map((x) => nearestTo(x, points, rangeOf(points))),
      [0, 1, 2],
    );
  });

  it("shows four digits of a value", () => {
    assert.deepEqual([0.123456, 1234.56, 0.00002].map(formatFigure), ["0.1235", "1,235", "0.00002"]);
  });
});
