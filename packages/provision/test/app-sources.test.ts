import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { scratchFolder, writeFiles } from "../../protocol/test/scratch.ts";
import { stampOfApp } from "../src/app-sources.ts";

/** Tells whether writing a file into an unpacked source archive, which has no repository, changes its stamp. */
function needsNewBuild(path: string): boolean {
  const root = scratchFolder({ "frontend/app/page.tsx": "old", "package-lock.json": "{}" });
  const before = stampOfApp(root);
  writeFiles(root, { [path]: "new" });
  return stampOfApp(root) !== before;
}

describe("the app's stamp, without git", () => {
  it("changes with the app's code, its packages and the manual", () => {
    const paths = [
      "frontend/app/page.tsx",
      "frontend/app/docs/[...path]/page.tsx",
      "packages/client/src/index.ts",
      "packages/python/recipes/train.py",
      "packages/client/README.md",
      "package-lock.json",
      "docs/guides/app.md",
    ];
    assert.deepEqual(paths.filter(needsNewBuild), paths);
  });

  it("ignores tests, internal docs, and what installs and builds write", () => {
    const paths = [
      "frontend/test/app.test.ts",
      "packages/client/test/run.test.ts",
      "docs/internals/architecture.md",
      "packages/protocol/node_modules/zod/index.js",
      "frontend/.next/BUILD_ID",
      "frontend/out/index.html",
      "frontend/next-env.d.ts",
      "frontend/tsconfig.tsbuildinfo",
    ];
    assert.deepEqual(paths.filter(needsNewBuild), []);
  });
});
