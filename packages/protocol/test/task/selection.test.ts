import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTaskFile, type Selection, selectedPath } from "../../src/index.ts";

const FILES = [
  "config.json",
  "model.safetensors",
  "original/model.pth",
  "sample/10BT/a.parquet",
  "sample/10BT2/b.parquet",
];
const selected = (select: Partial<Selection>) => FILES.flatMap((file) => selectedPath(file, select) ?? []);

describe("a part of a repository", () => {
  it("is a file, a folder, or what patterns match", () => {
    assert.deepEqual(selected({ path: "config.json" }), [""]);
    assert.deepEqual(selected({ path: "sample/10BT" }), ["a.parquet"]);
    assert.deepEqual(selected({ path: "sample", include: ["**/?.parquet"] }), [
      "10BT/a.parquet",
      "10BT2/b.parquet",
    ]);
    assert.deepEqual(selected({ include: ["*.json", "model.*"] }), ["config.json", "model.safetensors"]);
    assert.deepEqual(selected({ exclude: ["original", "sample/"] }), ["config.json", "model.safetensors"]);
  });

  it("is matched without backtracking", () => {
    assert.equal(selectedPath("a".repeat(1_000), { include: [`${"*a".repeat(60)}b`] }), undefined);
  });
});

describe("a task file", () => {
  const read = (lines: string) => parseTaskFile(`name: a\ncommand: a\nduration: 1h\n${lines}`);
  for (const [lines, message] of [
    ["volumes: { data: data }", /absolute path/],
    ["volumes: { data: /input/data }", /does not have yet/],
    ["volumes: { data: /data/../etc }", /absolute path/],
    ["volumes: { a: /data, b: /data/b }", /none lies in another/],
    ["keep: 25h", /at most/],
    ["inputs: [{ from: data, exclude: x }]", /only with hf/],
  ] as const)
    it(`is refused with ${lines}`, () =>
      assert.throws(() => read(lines), { code: "TASK_FILE_INVALID", message }));
});
