import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { files, read } from "./checkout.ts";
import { unexplainedDiscards } from "./discarded-errors.ts";

describe("a discarded error", () => {
  it("has its reason beside it in the code that guards runs", () => {
    const guards = [...files].filter((path) => /^packages\/client\/src\/(run|lease)\/.*\.ts$/.test(path));
    assert.notEqual(guards.length, 0);
    const found = guards.flatMap((path) => unexplainedDiscards(read(path)).map((line) => `${path}:${line}`));
    assert.deepEqual(found, [], `Report these errors, or say why they do not matter:\n${found.join("\n")}`);
  });

  it("is found in each of its forms, unless it has a comment", () => {
    for (const code of [
      "try { work(); } catch { rest(); }",
      "try { work(); } catch (error) { rest(); }",
      'get("https://example.org").catch(() => undefined);',
      "work().catch(function (_error) { return []; });",
      "work().then(use, () => false);",
      "work().catch(ignore);",
      "await Promise.allSettled(works);",
    ]) {
      assert.deepEqual(unexplainedDiscards(`first(); // another matter\n${code}`), [2], code);
      assert.deepEqual(unexplainedDiscards(`// The reason.\n${code}\n${code} // the reason`), [], code);
    }
  });

  it("is not one that the code reads", () => {
    const code = `
      try { work(); } catch (error) { report(error); }
      work().catch(({ message }) => warn(message));
      const answers = await Promise.allSettled(works);`;
    assert.deepEqual(unexplainedDiscards(code), []);
  });
});
