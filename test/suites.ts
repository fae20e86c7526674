/** Declares every suite, with its tier and what it needs. Those that start markets are in market-suites.ts. */
import type { Need, Suite } from "./lib/suite.ts";
import { filesOf, type NodeTests, nodeTests } from "./lib/test-files.ts";
import { marketPreparations, marketSuites } from "./market-suites.ts";
import {
  agent,
  client,
  contracts,
  everything,
  frontend,
  type Inputs,
  kubernetes,
  network,
  oracle,
  protocol,
} from "./suite-inputs.ts";

const bin = (name: string): string => `node_modules/.bin/${name}`;

const check = (
  group: string,
  name: string,
  command: Suite["command"],
  inputs: Inputs,
  needs: readonly Need[] = [],
): Suite => ({ group, name, command, counts: "command", inputs, needs });

/** TypeScript 7 checks in a tenth of the time. Version 5 stays for tools that call it as a library. */
const types = (what: string, project: string, inputs: Inputs): Suite =>
  check(
    "types",
    `types of ${what}`,
    ["node", "node_modules/typescript-7/bin/tsc", "--project", project],
    inputs,
    ["contracts"],
  );

/** Unit tests whose files share one process, and so load the same modules only once. */
const inOneProcess = ({ flags = [], ...tests }: Omit<NodeTests, "group">): Suite[] =>
  nodeTests({ group: "units", flags: ["--test-isolation=none", ...flags], ...tests });

/** Unit tests with a process for each file. Two run at a time, since most of them often wait. */
const isolated = (tests: Omit<NodeTests, "group">): Suite[] =>
  nodeTests({ group: "units", concurrency: 2, ...tests });

const goTests = (name: string, ...flags: string[]): Suite => ({
  group: "units",
  name,
  command: ["go", "-C", "agent", "test", ...flags, "-count=1", "-v", "./..."],
  counts: "go-test",
  files: filesOf("agent/**/*_test.go"),
  inputs: [...agent, "packages/protocol/test/vectors", "examples/train-ddp"],
});

/** Each takes up to minutes on a new machine, and seconds later. */
export const preparations: readonly Suite[] = [
  {
    group: "preparation",
    name: "prepare the contracts",
    command: [bin("hardhat"), "build", "--no-tests"],
    counts: "command",
    prepares: ["contracts"],
  },
  ...marketPreparations,
];

/** Suites that spend much of their time waiting for a chain, a peer or a browser. */
const waiting: readonly Suite[] = [
  nodeTests({
    group: "browser",
    name: "dApp",
    files: ["frontend/test/browser/**/*.test.ts"],
    concurrency: 2,
    needs: ["contracts", "chromium"],
    inputs: [...network, ...frontend],
  }),
  ...(
    [
      ["oracle with a chain", "life/**/"],
      ["oracle with peers", "peers/**/"],
      ["oracle", "{,!(integration|life|peers)/**/}"],
    ] as const
  ).map(([name, folders]) =>
    inOneProcess({
      name,
      files: [`oracle/test/${folders}*.test.ts`],
      needs: ["contracts", "go"],
      inputs: [...oracle, ...client, ...contracts],
      isInMemory: true,
    }),
  ),
  ...["1/2", "2/2"].map((shard) =>
    inOneProcess({
      name: `command ${shard}`,
      files: ["cli/test/**/*.test.ts"],
      flags: [`--test-shard=${shard}`],
      needs: ["contracts"],
      inputs: [...network, "frontend/test", "docs", "README.md"],
    }),
  ),
  nodeTests({
    group: "packages",
    name: "npm packages",
    files: ["test/packages/*.test.ts"],
    concurrency: 2,
    needs: ["contracts", "go"],
    inputs: [...network, "frontend/test", "test/packages", "test/setup", "scripts", "package.json"],
  }),
  // Apart from the client's other tests, which mock the clock.
  inOneProcess({
    name: "client with a chain and peers",
    files: ["packages/client/test/loopback/*.test.ts"],
    needs: ["contracts"],
    inputs: [...client, ...contracts],
  }),
].flat();

/** After the preparations, whose builds fill Go's cache. */
const inGo: readonly Suite[] = [
  ...nodeTests({
    group: "lint",
    name: "other languages",
    tier: "ci",
    files: ["test/lint/*.test.ts"],
    needs: ["go", "python-venv", "program:shellcheck"],
    inputs: everything,
  }),
  // The linters and the race tests run vet, which on a new machine analyses the whole standard library.
  { ...goTests("programs in pods", "-vet=off"), needs: ["go"] },
  {
    ...goTests("data races in pods", "-race"),
    tier: "slow",
    needs: ["go", "gcc"],
    env: { CGO_ENABLED: "1" },
  },
];

const units: readonly Suite[] = [
  inOneProcess({
    name: "client",
    files: ["packages/client/test/{,!(loopback|simulation)/**/}*.test.ts"],
    needs: ["contracts"],
    inputs: client,
  }),
  inOneProcess({
    name: "simulation of the supervisor",
    files: ["packages/client/test/simulation/*.test.ts"],
    inputs: client,
  }),
  isolated({
    name: "set-up and test run",
    files: ["test/setup/*.test.ts"],
    inputs: ["scripts", "cli/bin", "test", "packages/protocol/test/scratch.ts", ...kubernetes],
  }),
  isolated({
    name: "what releases offer",
    files: ["test/releases/!(*.slow).test.ts"],
    needs: ["contracts"],
    inputs: [...network, ...frontend, "test/releases", "package.json"],
  }),
  inOneProcess({ name: "protocol", files: ["packages/protocol/test/**/*.test.ts"], inputs: protocol }),
  inOneProcess({
    name: "app without a browser",
    files: ["frontend/test/{,!(browser|light|pods)/**/}*.test.ts"],
    needs: ["contracts"],
    inputs: [...network, ...frontend],
  }),
  isolated({
    name: "local market",
    files: ["devnet/{light,machine,market}/test/**/*.test.ts"],
    needs: ["contracts"],
    inputs: network,
  }),
  inOneProcess({
    name: "benchmarks",
    files: ["bench/test/!(*.slow).test.ts"],
    needs: ["contracts"],
    inputs: [...network, "bench", "docs/reference/benchmarks.md"],
  }),
  inOneProcess({ name: "the judge's savers", files: ["test/saves/saver.test.ts"], inputs: ["test/saves"] }),
  inOneProcess({
    name: "kubernetes",
    files: ["devnet/kubernetes/test/{,!(integration)/**/}*.test.ts"],
    inputs: kubernetes,
  }),
].flat();

const ofContracts: readonly Suite[] = [
  {
    group: "contracts",
    name: "contracts",
    command: [bin("hardhat"), "test"],
    counts: "mocha",
    files: filesOf("test/contracts/**/*.test.ts", "contracts/**/*.t.sol"),
    needs: ["contracts"],
    inputs: [...contracts, ...protocol, "test/contracts"],
  },
  {
    ...check(
      "contracts",
      "Slither",
      ["node", "scripts/slither.ts"],
      ["contracts", "scripts/slither*", "scripts/mutation"],
      ["contracts", "python-venv"],
    ),
    tier: "slow",
  },
];

const SOURCES = filesOf(
  "{packages/protocol,packages/client,oracle,cli,devnet/*}/src",
  "frontend/{app,pages,features,ui}",
  "bench",
  "scripts",
);

const checks: readonly Suite[] = [
  types("the app", "frontend", frontend),
  types("all else", ".", everything),
  check("lint", "Biome", [bin("biome"), "check", "--error-on-warnings", "."], everything),
  check(
    "lint",
    "import directions",
    [bin("depcruise"), "--config", ".dependency-cruiser.cjs", ...SOURCES],
    [...network, ...frontend, "bench", "scripts", ".dependency-cruiser.cjs"],
  ),
  check(
    "lint",
    "solhint",
    [bin("solhint"), "--config", ".solhintrc.yaml", "--max-warnings", "0", "contracts/**/*.sol"],
    [...contracts, ".solhintrc.yaml"],
  ),
  ...nodeTests({
    group: "lint",
    name: "the repository's own rules",
    files: ["test/docs/*.test.ts"],
    flags: ["--test-isolation=none"],
    inputs: everything,
  }),
  check("generated", "generated files are fresh", ["node", "scripts/generate.ts", "--check"], everything, [
    "contracts",
  ]),
];

/** The longest come first, so that short ones fill the end. */
export const suites: readonly Suite[] = [
  ...marketSuites,
  ...waiting,
  ...inGo,
  ...ofContracts,
  ...units,
  ...checks,
];
