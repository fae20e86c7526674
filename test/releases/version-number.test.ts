import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import manifest from "../../package.json" with { type: "json" };
import { root } from "../lib/run-suite.ts";
import { releases } from "./releases.ts";

/** Each file that names the checkout's version, with the pattern that finds it there. */
const PLACES: readonly (readonly [path: string, pattern: RegExp])[] = [
  ...manifest.workspaces.map((folder) => [`${folder}/package.json`, /"version": "(.+)"/] as const),
  ["package-lock.json", /"version": "(.+)"/],
  ["packages/python/pyproject.toml", /^version = "(.+)"/m],
  ["cli/src/program/program.ts", /\.version\("(.+?)"/],
  ["deploy/chart/Chart.yaml", /^version: (.+)/m],
  ["deploy/chart/Chart.yaml", /^appVersion: (.+)/m],
];

describe("the checkout's version", () => {
  it("is the same in all packages, in the command and in the Helm chart", () => {
    for (const [path, pattern] of PLACES)
      assert.equal(pattern.exec(readFileSync(join(root, path), "utf8"))?.[1], manifest.version, path);
  });

  it("is not that of a release", () => {
    assert.ok(releases.every(({ version }) => version !== manifest.version));
  });
});
