/** `npm run coverage`: runs the unit tests under each language's coverage tool, which prints its own report. */
import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { parseArgs } from "node:util";
import { type CoverageReport, coverageReports } from "./lib/coverage-reports.ts";
import { GO_BUILD, root } from "./lib/run-suite.ts";
import { wrap } from "./lib/summary.ts";
import { suites } from "./suites.ts";

const USAGE = `npm run coverage -- [PATH...]

Measures the coverage of all unit and contract tests, or of those below PATH:

  npm run coverage -- packages/protocol agent/internal/store contracts`;

const FOLDER = join(root, "coverage");

try {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { help: { type: "boolean" } },
  });
  const paths = positionals.map((path) => relative(root, resolve(root, path)) || ".");
  if (values.help) console.log(USAGE);
  else
    console.log(
      `\n${coverageReports(suites, paths.length > 0 ? paths : ["."], FOLDER)
        .map(measure)
        .join("\n")}`,
    );
} catch (error) {
  console.error(wrap((error as Error).message));
  process.exitCode = 2;
}

/** Runs all of the report's commands, also after one has failed. Returns its row of the summary. */
function measure({ language, commands, output }: CoverageReport): string {
  mkdirSync(FOLDER, { recursive: true });
  const env = { ...process.env, ...GO_BUILD, AWS_EC2_METADATA_DISABLED: "true" };
  const codes = commands.map(([program, ...args]) => {
    const { status, error } = spawnSync(program === "node" ? process.execPath : program, args, {
      cwd: root,
      env,
      stdio: "inherit",
    });
    if (error) throw new Error(`${program} did not run: ${error.message}`);
    return status;
  });
  const hasPassed = codes.every((code) => code === 0);
  if (!hasPassed) process.exitCode = 1;
  return `${hasPassed ? "ok  " : "FAIL"} ${language.padEnd(12)}${relative(root, resolve(root, output))}`;
}
