import assert from "node:assert/strict";
import { it } from "node:test";
import { batchesOf, placeFiles } from "../../../src/storage/downloads/layout.ts";

const filesOf = (count: number, size: number) =>
  Array.from({ length: count }, (_, at) => ({ path: `${at}`, url: "", key: "", size }));

it("small files share a batch until it has 8 MiB or 1,000 files, and a large file has its own", () => {
  const lengthsOf = (count: number, size: number) =>
    Array.from(batchesOf(placeFiles(filesOf(count, size)).files), ({ length }) => length);
  assert.deepEqual(
    [lengthsOf(17, 2 ** 19), lengthsOf(1_002, 0), lengthsOf(2, 2 ** 20)],
    [
      [16, 1],
      [1_000, 2],
      [1, 1],
    ],
  );
});

it("providers get each file of a split input once, even if their listings differ in order", () => {
  const listed = filesOf(7, 5);
  const first = placeFiles(listed, { count: 4, ranks: [0, 1] }).files;
  const second = placeFiles(listed.toReversed(), { count: 4, ranks: [2, 3] }).files;
  assert.deepEqual([...first, ...second].map(({ path }) => path).sort(), [..."0123456"]);
});
