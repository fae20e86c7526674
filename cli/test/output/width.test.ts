import assert from "node:assert/strict";
import { it } from "node:test";
import { displayWidth, wrapText } from "../../src/output/width.ts";

it("an emoji takes two columns, however many code points it has", () => {
  assert.deepEqual(["😀", "👩‍👩‍👧", "👍🏽", "❤️", "🇩🇪"].map(displayWidth), [2, 2, 2, 2, 2]);
});

it("a wrapped line keeps its indentation and its long words", () => {
  assert.deepEqual(wrapText("  one two three /a/very/long/path\n\n東京 大阪 京都", 9), [
    "  one two",
    "  three",
    "  /a/very/long/path",
    "",
    "東京 大阪",
    "京都",
  ]);
});

it("a line that fits, or goes to a pipe, stays as it is", () => {
  const line = " cafe\u0301\ta  b ";
  for (const room of [80, undefined]) assert.deepEqual(wrapText(line, room), [line]);
});
