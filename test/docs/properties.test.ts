import assert from "node:assert/strict";
import { it } from "node:test";
import { files, isHandWritten, read } from "./checkout.ts";

/** A call whose promise is neither awaited nor returned. */
const FLOATING = /(?<!(?:\bawait|\breturn|=>)\s+)\bfc\.(?:assert|check)\(/;

it("each property of fast-check is awaited, so that a counterexample fails its own test", () => {
  assert.deepEqual(
    [...files].filter((path) => isHandWritten(path) && FLOATING.test(read(path))),
    [],
  );
});
