/** The commands with which each language's own tool measures coverage. */

import { dirname, relative } from "node:path";
import { isWithin } from "./checkout.ts";
import { parallelismFor } from "./parallelism.ts";
import type { Suite } from "./suite.ts";

export interface CoverageReport {
  readonly language: string;
  readonly commands: readonly Suite["command"][];
  /** The file with the lines that were covered. */
  readonly output: string;
}

/** Instrumented contracts use more gas than these tests allow. */
const GAS_TESTS = "test/contracts/gas.test.ts";

const HARDHAT = "node_modules/.bin/hardhat";
const BUILD = [HARDHAT, "build", "--no-tests"] as const;

/** Returns a report for each language that has tests below `paths`. Node and Go write into `folder`. Throws for a path without tests. */
export function coverageReports(
  suites: readonly Suite[],
  paths: readonly string[],
  folder: string,
): CoverageReport[] {
  const measured = suites.filter(
    ({ group, tier = "quick" }) => tier === "quick" && ["units", "contracts"].includes(group),
  );
  // A source folder means the tests that mirror it. The contracts' tests are in two folders, and "contracts" means both.
  const isBelow = (file: string, path: string): boolean =>
    file !== GAS_TESTS &&
    (isWithin(file, path.replace(/\/src(?=\/|$)/, "/test")) ||
      (path === "contracts" && isWithin(file, "test/contracts")));
  const empty = paths.find(
    (path) => !measured.some(({ files }) => files?.some((file) => isBelow(file, path))),
  );
  if (empty !== undefined)
    throw new Error(
      `There are no tests to measure in "${empty}". Name a package, a folder of source or tests, or a test file, such as packages/protocol.`,
    );
  const chosen = measured
    .map((suite) => ({
      ...suite,
      files: (suite.files ?? []).filter((file) => paths.some((path) => isBelow(file, path))),
    }))
    .filter(({ files }) => files.length > 0);
  return [...Map.groupBy(chosen, ({ counts }) => counts)].map(([counts, same]) => {
    const files = [...new Set(same.flatMap((suite) => suite.files))];
    if (counts === "mocha") return ofContracts(files);
    if (counts === "go-test") return ofGo(files, folder);
    return ofNode(
      files,
      folder,
      same.some(({ needs }) => needs?.includes("contracts")),
    );
  });
}

function ofNode(files: readonly string[], folder: string, needsContracts: boolean): CoverageReport {
  const output = `${folder}/typescript.lcov`;
  // The tests in the top-level test/ are those of the scripts.
  const packages = new Set(files.map((file) => /^(.+?)\/test\//.exec(file)?.[1] ?? "scripts"));
  const test = [
    "node",
    "--test",
    "--experimental-test-coverage",
    "--disable-warning=ExperimentalWarning",
    `--test-concurrency=${parallelismFor().jobs}`,
    ...[...packages].map((name) => `--test-coverage-include=${name}/**`),
    "--test-coverage-exclude=**/{test,dist,node_modules}/**",
    ...["--test-reporter=spec", "--test-reporter-destination=stdout"],
    ...["--test-reporter=lcov", `--test-reporter-destination=${output}`],
    ...files,
  ] as const;
  return { language: "TypeScript", output, commands: needsContracts ? [BUILD, test] : [test] };
}

function ofGo(files: readonly string[], folder: string): CoverageReport {
  const [profile, output] = [`${folder}/go.out`, `${folder}/go.html`];
  const packages = new Set(files.map((file) => `./${relative("agent", dirname(file))}`));
  return {
    language: "Go",
    output,
    commands: [
      ["go", "-C", "agent", "test", "-vet=off", `-coverprofile=${profile}`, ...packages],
      ["go", "-C", "agent", "tool", "cover", `-html=${profile}`, "-o", output],
    ],
  };
}

/** The build at the end replaces the instrumented bytecode, which a local market would otherwise deploy. */
const ofContracts = (files: readonly string[]): CoverageReport => ({
  language: "Solidity",
  output: "coverage/html/index.html",
  commands: [[HARDHAT, "test", "--coverage", ...files], BUILD],
});
