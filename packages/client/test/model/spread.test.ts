import assert from "node:assert/strict";
import { test } from "node:test";
import { readWorkerSpread, workerLayoutsOf } from "../../src/model/spread.ts";

const layoutsOf = (workers: number, providers: number | string) =>
  workerLayoutsOf(readWorkerSpread({ workers, providers }));

test("more workers than the mesh can address are refused at several providers, but not at one", () => {
  assert.deepEqual(layoutsOf(254, 2), [{ each: 127, fewest: 2, most: 2 }]);
  assert.deepEqual(layoutsOf(512, 1), [{ each: 512, fewest: 1, most: 1 }]);
  assert.throws(() => layoutsOf(256, 2), /workers: got 256, expected at most 254 at several providers/);
  assert.throws(() => layoutsOf(512, "4-8"), /at most 254/);
});

test("a range of providers ends where the mesh's addresses do", () => {
  assert.deepEqual(layoutsOf(512, "2-8"), [{ each: 64, fewest: 2, most: 3 }]);
  assert.deepEqual(layoutsOf(400, "2-4"), [{ each: 100, fewest: 2, most: 2 }]);
  assert.deepEqual(layoutsOf(400, "1-2"), [{ each: 200, fewest: 1, most: 1 }]);
});

test("with any providers, more workers than the mesh can address need a single one", () => {
  assert.deepEqual(layoutsOf(256, "any"), [{ each: 256, fewest: 1, most: 1 }]);
  assert.equal(layoutsOf(254, "any").length, 2);
});
