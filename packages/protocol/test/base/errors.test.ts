import assert from "node:assert/strict";
import { it } from "node:test";
import { DekuperError, isDekuperError } from "../../src/base/errors.ts";

it("knows an error that another copy of the package threw", async () => {
  const address = new URL("../../src/base/errors.ts?copy", import.meta.url).href;
  const copy: { readonly DekuperError: typeof DekuperError } = await import(address);
  assert.notEqual(copy.DekuperError, DekuperError);
  const error = new copy.DekuperError("NOT_FOUND", "There is none.");
  assert.deepEqual(
    [isDekuperError(error), isDekuperError(error, "NOT_FOUND"), isDekuperError(error, "USAGE")],
    [true, true, false],
  );
  assert.equal(isDekuperError(Object.assign(new Error("none"), { code: "NOT_FOUND" })), false);
});
