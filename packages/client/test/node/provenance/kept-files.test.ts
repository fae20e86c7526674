import { deepEqual, ok } from "node:assert/strict";
import { test } from "node:test";
import { chooseKeptFiles, MAX_KEPT_BYTES } from "../../../src/node/provenance/kept-files.ts";

const many = (count: number, pathOf: (at: number) => string, size: number) =>
  Array.from({ length: count }, (_, at) => ({ path: pathOf(at), size }));
const code = [
  { path: "train.py", size: 90_000 },
  ...many(300, (at) => `src/pkg/m${at % 7}/f${at}.py`, 9_000),
];

for (const [name, data] of Object.entries({
  "one large file": many(1, () => "rows.bin", 2 ** 33),
  "tiny files": many(100_000, (at) => `data/${at}.txt`, 100),
  "a folder for each class": many(50_000, (at) => `images/c${at % 1_000}/${at}.jpg`, 3_000),
  "data within the package": many(5_000, (at) => `src/pkg/data/${at}.npy`, 50_000),
}))
  test(`all of the code and none of the data is kept beside ${name}`, () => {
    deepEqual(
      chooseKeptFiles([...data, ...code], () => false),
      new Set(code),
    );
  });

test("an uncommitted file is kept in a repository that is too large", () => {
  const files = many(4_000, (at) => `src/f${at}.py`, 20_000);
  const kept = chooseKeptFiles(files, ({ path }) => path === "src/f3999.py");
  ok(kept.has(files[3_999] as (typeof files)[0]));
  ok([...kept].reduce((sum, { size }) => sum + size, 0) <= MAX_KEPT_BYTES);
});
