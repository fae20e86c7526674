import assert from "node:assert/strict";
import { it } from "node:test";
import manifest from "../../package.json" with { type: "json" };
import { misplacedTests } from "../lib/mirror.ts";
import { referencesIn } from "../lib/references.ts";
import { files, read } from "./checkout.ts";

it("tests lie in folders that mirror their source", () => {
  const pathsOf = (test: string) => referencesIn(test, read(test)).paths;
  assert.deepEqual(misplacedTests([...files], manifest.workspaces, pathsOf), []);
});

it("the mirror rule finds a test beside its source, in a folder without source, or above its layer", () => {
  const tests = ["src/task", "test/tasks", "test", "test/task", "test/integration"].map(
    (folder) => `sdk/${folder}/a.test.ts`,
  );
  assert.deepEqual(
    misplacedTests(["sdk/src/task/a.ts", ...tests], ["sdk"], () => ["sdk/src/task/a.ts"]),
    [
      "sdk/src/task/a.test.ts belongs in sdk/test/.",
      "sdk/test/tasks/a.test.ts mirrors sdk/src/tasks/, which does not exist.",
      "sdk/test/a.test.ts imports only from sdk/src/task/, so it belongs in sdk/test/task/.",
    ],
  );
});
