import { globSync } from "node:fs";
import { basename } from "node:path";
import { GO_BUILD, root, type Suite } from "./lib/run-suite.ts";

const KUBERNETES = "devnet/kubernetes/src/main.ts";
const bin = (name: string) => `node_modules/.bin/${name}`;

type Inputs = readonly string[];

/** The files of each part: its own folder, and the parts that it imports. */
const contracts: Inputs = ["contracts", "ignition", "hardhat.config.ts", "scripts/*.ts"];
const protocol: Inputs = ["packages/protocol"];
const client: Inputs = [...protocol, "packages/client"];
const agent: Inputs = ["agent", "packages/python"];
const kubernetes: Inputs = ["devnet/kubernetes", ...agent];
const oracle: Inputs = [...protocol, ...agent, "oracle", "deploy"];
const network: Inputs = [...contracts, ...client, ...kubernetes, ...oracle, "cli", "devnet", "examples"];
const frontend: Inputs = [...client, "frontend"];
const endToEnd: Inputs = [
  ...network,
  ...frontend,
  "test/end-to-end",
  "test/integration",
  "docs/guides",
  "README.md",
];
const everything: Inputs = ["."];

/** Groups that start clusters. */
const onCluster = [
  "integration",
  "cluster",
  "end-to-end",
  "cases",
  "releases",
  "chain",
  "provider",
  "app",
  "histories",
  "managed",
  "bench",
];

const check = (group: string, name: string, command: Suite["command"], inputs?: Inputs): Suite => ({
  group,
  name,
  command,
  counts: "command",
  ...(inputs && { inputs }),
});

/** TypeScript 7 checks in a tenth of the time. Version 5 stays for tools that call it as a library. */
const types = (what: string, project: string, inputs: Inputs): Suite =>
  check(
    "types",
    `types of ${what}`,
    ["node", "node_modules/typescript-7/bin/tsc", "--project", project],
    inputs,
  );

/** `files`: how many test files run at a time. Most of them often wait for a chain or a peer. */
const nodeTests = (
  group: string,
  name: string,
  args: readonly string[],
  inputs: Inputs,
  files = 2,
): Suite => ({
  group,
  name,
  command: [
    "node",
    "--test",
    "--disable-warning=ExperimentalWarning",
    `--test-concurrency=${files}`,
    ...args,
  ],
  counts: "node-test",
  inputs,
});

/** Unit tests whose files share one process, and so load the same modules only once. */
const inOneProcess = (name: string, args: readonly string[], inputs: Inputs): Suite =>
  nodeTests("units", name, ["--test-isolation=none", ...args], inputs, 1);

const clusterTests = (group: string, name: string, args: readonly string[], inputs: Inputs): Suite => ({
  ...nodeTests(group, name, args, inputs, 1),
  hasClusters: true,
});

/** A suite for each slow file of a folder, such as `integration/split`: each starts its own clusters, and takes minutes. */
const clusterFiles = (group: string, folder: string, inputs: Inputs): Suite[] =>
  globSync(`${folder}/*.slow.test.ts`, { cwd: root })
    .sort()
    .map((file) =>
      clusterTests(group, `${group}/${basename(file, ".slow.test.ts")}`, [file], [...inputs, folder]),
    );

const goTests = (name: string, ...flags: string[]): Suite => ({
  group: "units",
  name,
  command: ["go", "-C", "agent", "test", ...flags, "-count=1", "-v", "./..."],
  counts: "go-test",
  inputs: [...agent, "packages/protocol/test/vectors", "examples/train-ddp"],
});

const preparation = (name: string, command: Suite["command"], neededBy: readonly string[]): Suite => ({
  ...check("preparation", name, command),
  neededBy,
});

/** Prepares what the other suites need. This takes minutes on a new machine, and seconds later. */
export const preparations: readonly Suite[] = [
  preparation(
    "contracts",
    [bin("hardhat"), "build", "--no-tests"],
    ["types", "generated", "contracts", "units", "packages", ...onCluster, "browser"],
  ),
  preparation("programs of the embedded cluster", ["node", KUBERNETES, "build"], onCluster),
  preparation("images of the embedded cluster", ["node", KUBERNETES, "images"], onCluster),
  preparation("geth", ["node", "devnet/market/src/geth.ts"], ["chain", "provider"]),
  preparation("the releases", ["node", "test/releases/install.ts"], ["releases"]),
  {
    ...preparation("the newest Kubernetes", ["node", KUBERNETES, "build"], ["cluster"]),
    env: { DEKUPER_KUBERNETES: "source" },
  },
];

/** Suites that only compute. They wait for nothing, so they pass however little of a processor they get. */
const computing: readonly Suite[] = [
  check("lint", "Biome", [bin("biome"), "check", "--error-on-warnings", "."], everything),
  check(
    "lint",
    "import directions",
    [
      bin("depcruise"),
      "--config",
      ".dependency-cruiser.cjs",
      ...[
        "packages/protocol/src",
        "packages/client/src",
        "oracle/src",
        "devnet/kubernetes/src",
        "cli/src",
        "devnet/market/src",
      ],
      ...["frontend/app", "frontend/pages", "frontend/features", "frontend/ui", "bench", "scripts"],
    ],
    [...network, ...frontend, "bench", "scripts", ".dependency-cruiser.cjs"],
  ),
  check(
    "lint",
    "solhint",
    [bin("solhint"), "--config", ".solhintrc.yaml", "--max-warnings", "0", "contracts/**/*.sol"],
    [...contracts, ".solhintrc.yaml"],
  ),
  {
    ...check(
      "contracts",
      "Slither",
      ["node", "scripts/slither.ts"],
      ["contracts", "scripts/slither*", "scripts/mutation"],
    ),
    isSlow: true,
  },
  nodeTests("lint", "the repository's own rules", ["test/docs/*.test.ts"], everything),
  check("generated", "generated files are fresh", ["node", "scripts/generate.ts", "--check"], everything),
  types("the app", "frontend", frontend),
  types("all else", ".", everything),
  inOneProcess("client", ["packages/client/test/{,statement/}*.test.ts"], client),
  inOneProcess("simulation of the supervisor", ["packages/client/test/simulation/*.test.ts"], client),
  {
    group: "contracts",
    name: "contracts",
    command: [bin("hardhat"), "test"],
    counts: "mocha",
    inputs: [...contracts, ...protocol, "test/contracts"],
  },
  nodeTests(
    "units",
    "what releases offer",
    ["test/releases/!(*.slow).test.ts"],
    [...network, ...frontend, "test/releases", "package.json"],
  ),
  inOneProcess("protocol", ["packages/protocol/test/*.test.ts"], protocol),
];

/** The slowest suites come first, so that short ones fill the end. */
const tests: readonly Suite[] = [
  clusterTests("end-to-end", "npm start", ["test/end-to-end/start.test.ts"], endToEnd),
  ...clusterFiles("integration", "test/integration", [...network, "test/gpu"]),
  ...clusterFiles("end-to-end", "test/end-to-end", endToEnd),
  ...clusterFiles("cases", "test/cases", [...network, "frontend/features/draft", "README.md", "docs/guides"]),
  ...clusterFiles("releases", "test/releases", network),
  ...clusterFiles("chain", "test/chain", [...network, "test/packages", "scripts"]),
  ...clusterFiles("provider", "test/provider", [
    ...network,
    ...frontend,
    "test/chain",
    "test/packages",
    "scripts",
    "docs",
  ]),
  ...clusterFiles("app", "frontend/test/pods", [...network, ...frontend]),
  ...clusterFiles("histories", "test/histories", [...network, ...frontend]),
  ...clusterFiles("managed", "test/managed", network),
  ...clusterFiles("bench", "bench/test", [...network, ...frontend, "bench"]),
  {
    // In one process, so that all files share one cluster.
    ...clusterTests(
      "integration",
      "cluster driver",
      ["--test-isolation=none", "oracle/test/integration/!(*.slow).test.ts"],
      [...oracle, ...kubernetes],
    ),
    isSlow: true,
  },
  ...clusterFiles("cluster", "oracle/test/integration", [...oracle, ...kubernetes]),
  ...clusterFiles("cluster", "devnet/kubernetes/test/integration", kubernetes),
  nodeTests("browser", "dApp", ["frontend/test/*.test.ts"], [...network, ...frontend]),
  ...(
    [
      ["oracle with a chain", "life"],
      ["oracle with peers", "peer"],
      ["oracle", "!(integration|life|peer)"],
    ] as const
  ).map(([name, folders]) => ({
    ...inOneProcess(name, [`oracle/test/${folders}/*.test.ts`], [...oracle, ...client, ...contracts]),
    isInMemory: true,
  })),
  // Half of their time is waiting, so two halves run side by side.
  ...["1/2", "2/2"].map((shard) =>
    inOneProcess(
      `command ${shard}`,
      [`--test-shard=${shard}`, "cli/test/**/*.test.ts"],
      [...network, "frontend/test", "docs", "README.md"],
    ),
  ),
  nodeTests(
    "packages",
    "npm packages",
    ["test/packages/*.test.ts"],
    [...network, "frontend/test", "test/packages", "test/setup", "scripts", "package.json"],
  ),
  // Apart from the client's other tests, which mock the clock.
  inOneProcess(
    "client with a chain and peers",
    ["packages/client/test/loopback/*.test.ts"],
    [...client, ...contracts],
  ),
  // After the cluster's programs, whose build fills Go's cache.
  nodeTests("lint", "other languages", ["test/lint/*.test.ts"], everything),
  { ...goTests("programs in pods"), env: GO_BUILD },
  { ...goTests("data races in pods", "-race"), isSlow: true },
  ...computing,
  nodeTests("units", "local market", ["devnet/market/test/*.test.ts"], network),
  nodeTests(
    "units",
    "benchmarks",
    ["bench/test/!(*.slow).test.ts"],
    [...network, "bench", "docs/benchmarks.md"],
  ),
  nodeTests("units", "kubernetes", ["devnet/kubernetes/test/*.test.ts"], kubernetes),
  nodeTests(
    "units",
    "set-up and test run",
    ["test/setup/*.test.ts"],
    [
      "scripts/setup.mjs",
      "scripts/gpu-check",
      "test/gpu",
      "scripts/python-programs.ts",
      "cli/bin",
      "test/packages",
      "test/setup",
      "test/suites.ts",
      "packages/protocol/test/scratch.ts",
      ...kubernetes,
    ],
  ),
];

/** The slow suites and the files named `*.slow.test.ts`, or all others. Leaves out a suite that has no such file. */
function testsThat(areSlow: boolean): Suite[] {
  return tests.flatMap((suite) => {
    const { isSlow = false } = suite;
    if (suite.counts !== "node-test") return isSlow === areSlow ? [suite] : [];
    const [program, ...args] = suite.command;
    const isPattern = (arg: string): boolean => arg.endsWith(".test.ts");
    const files = globSync(args.filter(isPattern), { cwd: root })
      .filter((file) => (isSlow || file.endsWith(".slow.test.ts")) === areSlow)
      .sort();
    if (files.length === 0) return [];
    return [{ ...suite, command: [program, ...args.filter((arg) => !isPattern(arg)), ...files] }];
  });
}

/** The suites of `npm test`. */
export const quickSuites: readonly Suite[] = testsThat(false);

/** The suites of `npm run test:slow`. */
export const slowSuites: readonly Suite[] = testsThat(true);
