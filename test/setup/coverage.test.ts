import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { coverageReports } from "../lib/coverage-reports.ts";
import type { Suite } from "../lib/suite.ts";
import { suites } from "../suites.ts";

it("coverage is measured for each language that has tests below the paths", () => {
  const languagesOf = (...paths: string[]) =>
    coverageReports(suites, paths, "out").map(({ language }) => language);
  assert.deepEqual(languagesOf("."), ["TypeScript", "Go", "Solidity"]);
  assert.deepEqual(languagesOf("agent/internal/store", "contracts"), ["Go", "Solidity"]);
  assert.deepEqual(
    coverageReports(suites, ["oracle/src/offers/plan"], "out"),
    coverageReports(suites, ["oracle/test/offers/plan"], "out"),
  );
  assert.throws(() => languagesOf("agent", "docs"), /no tests to measure in "docs"/);
});

it("Node's report has the source's uncovered lines, and leaves out the tests", () => {
  const cwd = scratchFolder({
    "sdk/src/a.mjs": "export function unused() {\n  return 1;\n}\n",
    "sdk/test/a.test.mjs": 'import "../src/a.mjs";',
  });
  const suite: Suite = {
    group: "units",
    name: "sdk",
    command: ["node"],
    counts: "node-test",
    files: ["sdk/test/a.test.mjs"],
  };
  const { commands, output } = coverageReports([suite], ["sdk"], cwd)[0] ?? assert.fail();
  execFileSync(process.execPath, commands[0]?.slice(1), { cwd, env: {} });
  const report = readFileSync(output, "utf8");
  assert.deepEqual(report.match(/^SF:.*/gm), ["SF:sdk/src/a.mjs"]);
  assert.match(report, /^DA:2,0$/m);
});
