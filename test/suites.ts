/** Declares every suite, with its tier and what it needs. Those that start markets or browsers are in `suites/`. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { sized } from "./kit/sizes.ts";
import type { Changes } from "./lib/changes.ts";
import { isWithin } from "./lib/checkout.ts";
import { isConfiguration } from "./lib/dependencies.ts";
import { isModule } from "./lib/references.ts";
import { root } from "./lib/run-suite.ts";
import type { Need, Suite } from "./lib/suite.ts";
import { filesOf, type NodeTests, nodeTests } from "./lib/test-files.ts";
import { exempt, languageOf } from "./lint/files.ts";
import { appSuites } from "./suites/app.ts";
import { clusterSuites } from "./suites/clusters.ts";
import { gpuSuites } from "./suites/gpus.ts";
import { integrationSuites } from "./suites/integration.ts";
import { labSuites } from "./suites/labs.ts";
import { lightSuites } from "./suites/light.ts";
import { workloadSuites } from "./suites/workloads.ts";

const bin = (name: string): string => `node_modules/.bin/${name}`;

const check = (
  group: string,
  name: string,
  command: Suite["command"],
  needs: readonly Need[] = [],
): Suite => ({ group, name, command, counts: "command", needs });

/** TypeScript 7 checks in a tenth of the time. Version 6 stays for tools that call it as a library. */
const types = (what: string, project: string): Suite => ({
  ...check(
    "types",
    `types of ${what}`,
    // Each of its parallel checkers would repeat the work on the libraries' types.
    ["node", "node_modules/typescript-7/bin/tsc", "--singleThreaded", "--project", project],
    ["contracts"],
  ),
  env: { GOGC: "400" },
  forChanges: ({ present, deleted }) =>
    [...present, ...deleted].some((file) => isModule(file) || /\.(json|sol)$/.test(file)) && {},
});

/** With `--changed`, a linter gets only the changed files that it `reads`, unless a configuration has changed. */
const linter = (
  name: string,
  command: Suite["command"],
  targets: readonly string[],
  reads: (file: string) => boolean,
): Suite => ({
  ...check("lint", name, [...command, ...targets]),
  forChanges({ present, deleted }) {
    if ([...present, ...deleted].some(isConfiguration)) return {};
    // The prefix keeps a name such as "-x.ts" from being read as an option.
    const files = present.filter(reads).map((file) => `./${file}`);
    return files.length > 0 && { command: [...command, ...files] };
  },
});

const LINTER_NEEDS = {
  go: ["go"],
  python: ["python-venv"],
  shell: ["program:shellcheck"],
  workflows: ["go", "program:shellcheck"],
} as const;

/** Lints only the changed files, unless the linters themselves have changed. */
function lintOtherLanguages({ present }: Changes): Partial<Suite> | false {
  if (present.some((file) => isWithin(file, "test/lint"))) return {};
  const files = present.filter((file) => !exempt.includes(file) && statSync(join(root, file)).isFile());
  const languages = files.flatMap((file) => languageOf(join(root, file)) ?? []);
  if (languages.length === 0) return false;
  return {
    command: ["node", "test/lib/lint-files.ts", ...files],
    counts: "command",
    needs: languages.flatMap((language) => LINTER_NEEDS[language]),
  };
}

/** Unit tests whose files share one process, and so load the same modules only once. */
const inOneProcess = ({ flags = [], ...tests }: Omit<NodeTests, "group">): Suite[] =>
  nodeTests({ group: "units", flags: ["--test-isolation=none", ...flags], ...tests });

/** Unit tests with a process for each file. Two run at a time, since most of them often wait. */
const isolated = (tests: Omit<NodeTests, "group">): Suite[] =>
  nodeTests({ group: "units", concurrency: 2, ...tests });

/** Only the linters run vet, which on a new machine analyses the whole standard library. */
const goTests = (name: string, ...flags: string[]): Suite => ({
  group: "units",
  name,
  command: ["go", "-C", "agent", "test", ...flags, "-vet=off", "-count=1", "-v", "./..."],
  counts: "go-test",
  files: filesOf("agent/**/*_test.go"),
});

/** Suites that spend much of their time waiting for a chain, a peer or a browser. */
const waiting: readonly Suite[] = [
  ...(
    [
      ["oracle with a chain", "life/**/", ["leases/plan", "leases/loop.ts", "leases/steps.ts"]],
      ["oracle with peers", "peers/**/", ["peers"]],
      [
        "oracle",
        "{,!(integration|life|peers)/**/}",
        ["offers/queue", "leases/bucket", "cluster/abilities.ts"],
      ],
    ] as const
  ).map(([name, folders, subject]) =>
    inOneProcess({
      name,
      files: [`oracle/test/${folders}*.test.ts`],
      subject: subject.map((path) => `oracle/src/${path}`),
      isCostly: name !== "oracle",
      needs: ["contracts", "go"],
      isInMemory: true,
    }),
  ),
  ...["1/2", "2/2"].map((shard) =>
    inOneProcess({
      name: `command's runs ${shard}`,
      files: ["cli/test/command.test.ts", "cli/test/{,commands/}runs/**/!(*.slow).test.ts"],
      flags: [`--test-shard=${shard}`],
      needs: ["contracts"],
      isCostly: true,
    }),
  ),
  inOneProcess({
    name: "command",
    files: [
      "cli/test/!(command|python).test.ts",
      "cli/test/{!(commands|runs)/**,commands,commands/!(runs)/**}/*.test.ts",
      "cli/test/{,commands/}runs/**/*.slow.test.ts",
    ],
    subject: filesOf(
      "cli/src/commands/{account,allowance}",
      "cli/src/commands/runs/{approve,fetch,result,supervise}.ts",
      "packages/client/src/{account,chain/pending.ts,run/steps/finish.ts,run/consent}",
    ),
    needs: ["contracts"],
  }),
  inOneProcess({
    name: "Python package",
    files: ["cli/test/python.test.ts"],
    needs: ["contracts"],
    isCostly: true,
  }),
  // Apart from the client's other tests, which mock the clock.
  inOneProcess({
    name: "client with a chain and peers",
    files: ["packages/client/test/loopback/*.test.ts"],
    subject: ["packages/client/src/account", "packages/client/src/node/bucket"],
    isCostly: true,
    needs: ["contracts"],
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
    forChanges: lintOtherLanguages,
  }),
  { ...goTests("programs in pods"), needs: ["go"] },
  {
    ...goTests("data races in pods", "-race", "-short"),
    tier: "slow",
    subject: ["agent"],
    needs: ["go", "gcc"],
    env: { CGO_ENABLED: "1" },
  },
  {
    group: "saves",
    name: "saves/model",
    tier: "slow",
    command: [
      "go",
      ...["-C", "agent", "test", "./cmd/agent", "-vet=off", "-count=1", "-v", "-timeout=1h"],
      ...["-run=RandomHistories", `-seeds=1-${sized(60, 200)}`, `-reflink-seeds=201-${sized(204, 212)}`],
    ],
    counts: "go-test",
    files: filesOf("agent/cmd/agent/*_test.go"),
    subject: ["agent"],
    needs: ["go"],
  },
];

const units: readonly Suite[] = [
  inOneProcess({
    name: "client",
    files: ["packages/client/test/{,!(loopback|simulation|node|task)/**/}*.test.ts"],
    needs: ["contracts"],
  }),
  // These start git thousands of times. A fork costs ten times as much once other tests have filled the process's memory.
  inOneProcess({
    name: "client's inputs",
    files: ["packages/client/test/{node,task}/**/*.test.ts"],
    subject: filesOf(
      "packages/protocol/src/sealed",
      "packages/client/src/{task/task,task/inputs/layout,data/restore,data/saved-tree,node/chunk-cache,node/inputs-copy}.ts",
      "agent/internal/sealed/index.go",
    ),
    isCostly: true,
    needs: ["contracts"],
  }),
  inOneProcess({ name: "projects", files: ["packages/project/test/**/*.test.ts"], needs: ["contracts"] }),
  inOneProcess({ name: "tune", files: ["packages/tune/test/**/*.test.ts"], subject: ["packages/tune"] }),
  inOneProcess({
    name: "simulation of the supervisor",
    files: ["packages/client/test/simulation/*.test.ts"],
    subject: ["packages/client/src/run", "packages/client/src/lease", "packages/client/src/model"],
    isCostly: true,
  }),
  isolated({ name: "set-up and test run", files: ["test/setup/*.test.ts"], isCostly: true }),
  isolated({ name: "what releases offer", files: ["test/releases/!(*.slow).test.ts"], needs: ["contracts"] }),
  inOneProcess({
    name: "data of releases",
    files: ["test/releases/stored/*.test.ts"],
    needs: ["contracts", "go", "light-torch"],
  }),
  isolated({
    name: "pool of rollout servers",
    files: ["test/pool/*.test.ts"],
    needs: ["python"],
    isCostly: true,
  }),
  inOneProcess({
    name: "protocol",
    files: ["packages/protocol/test/**/*.test.ts"],
    subject: ["packages/protocol"],
  }),
  inOneProcess({
    name: "app without a browser",
    files: ["frontend/test/{,!(browser|light|pods)/**/}*.test.ts"],
    needs: ["contracts"],
  }),
  isolated({
    name: "local market",
    files: ["{devnet/{light,market},packages/provision}/test/**/*.test.ts"],
    needs: ["contracts"],
  }),
  inOneProcess({
    name: "lab's parts",
    files: ["lab/test/{,!(integration)/**/}*.test.ts"],
    needs: ["contracts"],
  }),
  inOneProcess({ name: "benchmarks", files: ["bench/test/!(*.slow).test.ts"], needs: ["contracts"] }),
  inOneProcess({ name: "the judge's savers", files: ["test/saves/saver.test.ts"] }),
  inOneProcess({ name: "kubernetes", files: ["packages/kubernetes/test/{,!(integration)/**/}*.test.ts"] }),
].flat();

const ofContracts: readonly Suite[] = [
  {
    group: "contracts",
    name: "contracts",
    command: [bin("hardhat"), "test"],
    counts: "mocha",
    files: filesOf("test/contracts/**/*.test.ts", "contracts/**/*.t.sol"),
    needs: ["contracts"],
  },
  {
    ...check(
      "contracts",
      "Slither",
      ["node", "scripts/slither.ts"],
      ["contracts", "python-venv", "gcc", "program:make"],
    ),
    tier: "slow",
    subject: ["contracts"],
  },
];

const SOURCES = filesOf(
  "{packages/{protocol,client,kubernetes,provision},oracle,cli,devnet/*,lab}/src",
  "frontend/{app,pages,features,ui}",
  "bench",
  "scripts",
);

const checks: readonly Suite[] = [
  types("the app", "frontend"),
  types("all else", "."),
  linter(
    "Biome",
    [bin("biome"), "check", "--error-on-warnings", "--no-errors-on-unmatched"],
    ["."],
    (file) => isModule(file) || /\.(jsonc?|css|html|svg)$/.test(file),
  ),
  linter(
    "import directions",
    [bin("depcruise"), "--config", ".dependency-cruiser.cjs"],
    SOURCES,
    (file) => isModule(file) && SOURCES.some((folder) => isWithin(file, folder)),
  ),
  linter(
    "solhint",
    [bin("solhint"), "--config", ".solhintrc.yaml", "--max-warnings", "0"],
    ["contracts/**/*.sol"],
    (file) => file.endsWith(".sol"),
  ),
  ...nodeTests({
    group: "lint",
    name: "the repository's own rules",
    files: ["test/docs/*.test.ts"],
    flags: ["--test-isolation=none"],
    forChanges: () => ({}),
  }),
  {
    ...check(
      "generated",
      "generated files are fresh",
      ["node", "scripts/generate.ts", "--check"],
      ["contracts"],
    ),
    forChanges: () => ({}),
  },
];

export const suites: readonly Suite[] = [
  ...workloadSuites,
  ...labSuites,
  ...lightSuites,
  ...integrationSuites,
  ...gpuSuites,
  ...clusterSuites,
  ...appSuites,
  ...waiting,
  ...inGo,
  ...ofContracts,
  ...units,
  ...checks,
];
