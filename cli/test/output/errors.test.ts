import assert from "node:assert/strict";
import { it } from "node:test";
import { toDekuperError } from "../../src/output/errors.ts";

it("a package that a pull has added is named, with the command that installs it", async () => {
  const name = "@dekuper/added";
  const { code, message, hint } = await import(name).catch(toDekuperError);
  assert.match(`${code} ${message} ${hint}`, /^PART_MISSING .*@dekuper\/added.*npm run dekuper/);
});
