import type { Changes } from "./changes.ts";
import type { MachineNeed } from "./needs.ts";

/** `npm test` runs the quick tier, `.ci/run` adds the CI tier, and `npm run test:slow` runs the rest. */
export type Tier = "quick" | "ci" | "slow";

/** What a preparation builds or installs. */
export type Prepared =
  | "contracts"
  | "geth"
  | "guests"
  | "images"
  | "kubernetes"
  | "light"
  | "light-torch"
  | "newest-kubernetes"
  | "releases";

/** `git-history` stands for the commits of all releases. */
export type Need = MachineNeed | Prepared | "git-history";

/** What one run of a suite took. */
export interface Cost {
  readonly wallSeconds: number;
  readonly cpuSeconds: number;
  /** The peak of its processes' resident memory together. */
  readonly memoryMiB: number;
}

/** One command of the test run. */
export interface Suite {
  readonly group: string;
  readonly name: string;
  readonly command: readonly [string, ...string[]];
  /** How to count tests: the command is a single check, or a test runner reports them. */
  readonly counts: "command" | "node-test" | "go-test" | "mocha";
  /** The default is `quick`. */
  readonly tier?: Tier;
  readonly needs?: readonly Need[];
  /** Set for a preparation, which runs before the suites that need one of these, and only for them. */
  readonly prepares?: readonly Prepared[];
  /** The test files that it runs, from which its inputs follow. A suite without them depends on every file. */
  readonly files?: readonly string[];
  /**
   * For a slow suite: the folders and files outside of the tests that it is about, such as our adapter of another program and its
   * pin. The suite is stale once one of these or its own test code has changed. Without a subject, any of its inputs makes it stale.
   */
  readonly subject?: readonly string[] | undefined;
  /** True if an earlier pass never stands in for it. */
  readonly alwaysRuns?: boolean;
  /** Set for a check that `--changed` runs. Returns the settings that differ then, or false if the changes do not concern it. */
  readonly forChanges?: (changes: Changes) => Partial<Suite> | false;
  /** Variables that differ from those of the test run. */
  readonly env?: NodeJS.ProcessEnv;
  /** True if its temporary folder is in memory: it syncs at every commit, which takes seconds while a cluster starts. */
  readonly isInMemory?: boolean;
}

export const startsClusters = ({ needs = [], prepares }: Pick<Suite, "needs" | "prepares">): boolean =>
  prepares === undefined &&
  needs.some((need) => need === "kubernetes" || need === "light" || need === "light-torch");

/** Returns those of `candidates` that prepare something for the suite. Preparations do not depend on each other. */
export const preparationsOf = (suite: Suite, candidates: readonly Suite[]): Suite[] =>
  suite.prepares
    ? []
    : candidates.filter(({ prepares }) => prepares?.some((need) => suite.needs?.includes(need)));
