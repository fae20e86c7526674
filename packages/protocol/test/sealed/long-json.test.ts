import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseLongJson, stringifyInPieces } from "../../src/sealed/long-json.ts";
import { byPath } from "../../src/sealed/path.ts";

const parse = (text: string, most = 1e6) => parseLongJson(Buffer.from(text), most);
const files = Array.from({ length: 50_000 }, (_, at) => ({ path: `"],{\\ é😀${at}\\`, parts: [[at, 0, 1]] }));

describe("long JSON", () => {
  it("is written and read as `JSON` does, over many batches", () => {
    for (const value of [
      {
        version: 1,
        none: undefined,
        "a[": "[",
        files,
        links: [],
        shadowed: { files: files.slice(0, 3) },
        last: null,
      },
      [[1], [], [[2]]],
      "]",
    ]) {
      const text = JSON.stringify(value);
      assert.equal([...stringifyInPieces(value)].join(""), text);
      assert.deepEqual(parse(text), JSON.parse(text));
      assert.deepEqual(parse(JSON.stringify(value, null, 1)), JSON.parse(text));
    }
  });

  it("is refused if it is cut or malformed, also at the end of a batch", () => {
    const long = JSON.stringify("x".repeat(2 ** 20));
    for (const text of [
      "",
      '{"a":[1',
      '{"a":[1}}',
      '{"a":[{]}]}',
      '["a]',
      "[1]]",
      `[${long},]`,
      `[${long},,1]`,
    ])
      assert.throws(() => parse(text), SyntaxError, text.slice(0, 20));
    assert.throws(() => parseLongJson(Uint8Array.of(91, 34, 255, 34, 93), 9), TypeError);
    assert.throws(() => parse("[1,2,3]", 2), /over 2 items/);
  });
});

it("paths are sorted by their bytes", () => {
  for (const paths of [
    ["b", "a/b", "a", "é", "a-b", "\uff5e"],
    ["😀", "\uff5e", "😁", "a😀", "a", "a\ue000"],
  ])
    assert.deepEqual(
      byPath(paths.map((path) => ({ path }))).map(({ path }) => path),
      paths.toSorted((one, other) => Buffer.from(one).compare(Buffer.from(other))),
    );
});
