import assert from "node:assert/strict";
import { it } from "node:test";
import { environmentOf, parseTaskFile } from "../../src/index.ts";

it("a task file of almost 1 MB is read with all its variables", () => {
  const variables = Array.from({ length: 60_000 }, (_, at) => `  A${at}: *b`);
  const file = parseTaskFile(`duration: 1m\nenv:\n${variables.join("\n")}\n`);
  assert.equal(Object.keys(environmentOf(file)).length, 60_000);
});
