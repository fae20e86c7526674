/** Assigns test files to suites. */
import { existsSync, globSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { listFiles } from "./checkout.ts";
import { root } from "./run-suite.ts";
import type { Suite } from "./suite.ts";

export interface NodeTests extends Omit<Suite, "command" | "counts" | "prepares"> {
  /** Paths or globs. */
  readonly files: readonly string[];
  /** More options for `node --test`. */
  readonly flags?: readonly string[];
  /** How many files run at a time; one by default. */
  readonly concurrency?: number;
  /** Moves the files that would be quick to the CI tier. */
  readonly isCostly?: boolean;
}

/** Expands paths and globs. Throws if a plain path does not exist. */
export function filesOf(...patterns: readonly string[]): string[] {
  const missing = patterns.find((path) => !/[*{(]/.test(path) && !existsSync(join(root, path)));
  if (missing !== undefined) throw new Error(`A suite names ${missing}, which does not exist.`);
  return globSync(patterns, { cwd: root }).sort();
}

/** Declares tests for Node's runner. Without a `tier`, files named `*.slow.test.ts` form a slow suite, and the others a quick one. */
export function nodeTests({ flags = [], concurrency = 1, isCostly, ...suite }: NodeTests): Suite[] {
  const tiers = Map.groupBy(
    filesOf(...suite.files),
    (file) => suite.tier ?? (file.endsWith(".slow.test.ts") ? "slow" : isCostly ? "ci" : "quick"),
  );
  const options = ["--disable-warning=ExperimentalWarning", `--test-concurrency=${concurrency}`, ...flags];
  return [...tiers].map(([tier, files]) => ({
    ...suite,
    tier,
    files,
    command: ["node", "--test", ...options, ...files],
    counts: "node-test",
  }));
}

/** Declares a suite for each file, such as `integration/moves`. `overrides` replaces settings of single files, by the name before the dot. */
export function eachFile(
  common: Omit<NodeTests, "name">,
  overrides: Readonly<Record<string, Partial<NodeTests>>> = {},
): Suite[] {
  return filesOf(...common.files).flatMap((file) => {
    const [stem = ""] = basename(file).split(".");
    return nodeTests({ ...common, name: `${common.group}/${stem}`, files: [file], ...overrides[stem] });
  });
}

/** Cuts a suite of Node or Go tests down to some of its files, without shards. Go runs their whole packages. */
export function withFiles(suite: Suite, files: readonly string[]): Suite {
  const [program, ...args] = suite.command;
  const options = args.filter(
    (arg) => !suite.files?.includes(arg) && arg !== "./..." && !arg.startsWith("--test-shard"),
  );
  const packageOf = (file: string): string =>
    `./${relative(args[args.indexOf("-C") + 1] ?? ".", dirname(file))}`;
  const targets = suite.counts === "go-test" ? new Set(files.map(packageOf)) : files;
  return {
    ...suite,
    name: suite.name.replace(/ \d+\/\d+$/, ""),
    files,
    command: [program, ...options, ...targets],
  };
}

/** Returns the checkout's test files that no suite runs. Finds none outside of a git repository. */
export function unassignedFiles(suites: readonly Suite[], checkout: string): string[] {
  const assigned = new Set(suites.flatMap(({ files = [] }) => files));
  return (listFiles(checkout) ?? [])
    .filter((file) => /(\.test\.[cm]?[jt]sx?|_test\.go|\.t\.sol)$/.test(file))
    .filter((file) => !assigned.has(file));
}
