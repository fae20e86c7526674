import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { environmentOf, isDekuperError, parseTaskFile } from "../../src/index.ts";

/** A text on one line that does not begin as YAML's quotes, blocks and comments do. */
const line = fc
  .string({ unit: "grapheme", minLength: 1, maxLength: 40 })
  .map((text) => text.replace(/[\p{C}\s]+/gu, " ").trim())
  .filter((text) => text !== "" && !/^["'|>#~]|^null$|^!!|\s#/.test(text));
const pieces = [
  ...["command", "env", "gpu", "resources", "inputs", "name", "a", "1", "---", "- ", "*x", "&x"],
  ...[":", " ", "  ", "\n", "\t", "[", "]", "{", "}", '"', "'", "|", ">", "#", ",", "\\", "!"],
];

describe("a task file", () => {
  it("gives commands and variables as they are written, whatever they hold", async () => {
    const holds = (text: string) => {
      const read = (fields: string) => parseTaskFile(`duration: 1m\n${fields}\n`);
      assert.equal(read(`command: ${text}`).command, text);
      assert.equal(environmentOf(read(`env:\n  A: ${text}`)).A, text);
      assert.equal(environmentOf(read(`env:\n  - A=${text}`)).A, text);
    };
    await fc.assert(fc.property(line, holds), { seed: 22, numRuns: 300, examples: [["&0"]] });
  });

  it("is read or refused in words, whatever it holds", async () => {
    const anything = fc.array(fc.constantFrom(...pieces), { maxLength: 30 }).map((parts) => parts.join(""));
    const holds = (text: string) => {
      try {
        parseTaskFile(text);
      } catch (error) {
        assert.ok(isDekuperError(error), String(error));
      }
    };
    await fc.assert(fc.property(anything, holds), { seed: 22, numRuns: 2_000 });
  });
});
