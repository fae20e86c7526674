/** The suites that start markets or clusters, and what is prepared for them. */

import { basename } from "node:path";
import type { Need, Prepared, Suite } from "./lib/suite.ts";
import { filesOf, type NodeTests, nodeTests } from "./lib/test-files.ts";

const KUBERNETES = "devnet/kubernetes/src/main.ts";
const LIGHT = "devnet/light/src/prepare-main.ts";

const preparation = (
  name: string,
  args: readonly string[],
  prepares: readonly Prepared[],
  needs: readonly Need[],
): Suite => ({
  group: "preparation",
  name: `prepare ${name}`,
  command: ["node", ...args],
  counts: "command",
  prepares,
  needs,
});

export const marketPreparations: readonly Suite[] = [
  preparation("Kubernetes", [KUBERNETES, "build"], ["kubernetes"], ["kubernetes", "go"]),
  preparation("the pods' images", [KUBERNETES, "images"], ["kubernetes", "images"], ["kubernetes", "go"]),
  preparation("the light cluster", [LIGHT], ["light"], []),
  preparation("the light cluster's torch", [LIGHT, "torch"], ["light-torch"], []),
  preparation("geth", ["packages/provision/src/geth.ts"], ["geth"], ["go"]),
  preparation("the guests", ["test/guest/prepare.ts"], ["guests"], ["kubernetes", "gcc"]),
  preparation("the releases", ["test/releases/install.ts"], ["releases"], ["git-history"]),
  {
    ...preparation(
      "the newest Kubernetes",
      [KUBERNETES, "build"],
      ["newest-kubernetes"],
      ["kubernetes", "go"],
    ),
    env: { DEKUPER_KUBERNETES: "source" },
  },
];

/** Declares a suite for each file, such as `integration/moves`. `overrides` replaces settings of single files, by the name before the dot. */
function eachFile(
  common: Omit<NodeTests, "name">,
  overrides: Readonly<Record<string, Partial<NodeTests>>> = {},
): Suite[] {
  return filesOf(...common.files).flatMap((file) => {
    const [stem = ""] = basename(file).split(".");
    return nodeTests({ ...common, name: `${common.group}/${stem}`, files: [file], ...overrides[stem] });
  });
}

const realPods: readonly Need[] = ["contracts", "kubernetes"];
const lightPods: readonly Need[] = ["contracts", "light"];
/** For tasks that use fixed paths in their files, or that span providers. */
const isolatedLightPods: readonly Need[] = [...lightPods, "user-namespaces"];
const ownHub: readonly Need[] = [...isolatedLightPods, "root", "program:ip", "program:openssl"];
const standInDriver: readonly Need[] = ["root", "gcc", "gcc-c23", "program:mmdebstrap"];

/** The longest come first, so that short ones fill the end. */
export const marketSuites: readonly Suite[] = [
  eachFile(
    { group: "guest", files: ["test/guest/*.slow.test.ts"], needs: ["kubernetes", "guests", "program:ssh"] },
    { lab: { needs: ["kubernetes", "guests", "geth", "program:ssh", "program:curl"] } },
  ),
  eachFile(
    { group: "end-to-end", files: ["test/end-to-end/*.test.ts"], needs: realPods },
    {
      start: { name: "npm start on Kubernetes", tier: "ci", needs: [...realPods, "program:script"] },
      "first-start": { needs: ["light-torch", "program:script"] },
    },
  ),
  nodeTests({
    group: "end-to-end",
    name: "npm start",
    files: ["test/end-to-end/start.test.ts"],
    env: { DEKUPER_TEST_PODS: "light" },
    needs: ["contracts", "light-torch", "program:script"],
  }),
  eachFile(
    { group: "light", files: ["test/light/*.test.ts"], needs: lightPods },
    {
      "conformance-kubernetes": { tier: "ci", needs: realPods },
      "conformance-processes": { tier: "ci" },
      "conformance-namespaces": { needs: isolatedLightPods },
      "gated-inputs": { needs: ownHub },
      "remote-inputs": { needs: [...ownHub, "python-venv"] },
      guides: { needs: [...isolatedLightPods, "light-torch"] },
      manual: { needs: [...isolatedLightPods, "light-torch"] },
      next: { needs: [...isolatedLightPods, "light-torch"] },
      optuna: { needs: [...isolatedLightPods, "light-torch", "python-venv"] },
      repeat: { needs: isolatedLightPods },
      skill: { needs: [...isolatedLightPods, "light-torch"] },
      streaming: { needs: [...isolatedLightPods, "light-torch"] },
      "trust-changes": { needs: isolatedLightPods },
      start: { tier: "ci", needs: [...lightPods, "light-torch", "chromium"] },
      tools: { tier: "ci", needs: [] },
    },
  ),
  eachFile(
    { group: "integration", files: ["test/integration/*.test.ts"], needs: realPods },
    {
      after: { needs: isolatedLightPods },
      jobs: { needs: isolatedLightPods },
      "shared-gpu": { needs: isolatedLightPods },
      "light-market": { tier: "ci", needs: lightPods },
      pace: { needs: lightPods },
      "hang-reports": { needs: [...isolatedLightPods, "light-torch"] },
      healthy: { needs: ["root", "go", "gcc", "light-torch", "program:ip"] },
      receipts: { needs: lightPods },
      retire: { needs: isolatedLightPods },
      failures: { tier: "ci" },
      torch: { tier: "ci" },
      conditions: { needs: lightPods },
      deleting: { needs: isolatedLightPods },
      sharing: { needs: [...isolatedLightPods, "light-torch"] },
      losses: { needs: lightPods },
      moves: { needs: [...isolatedLightPods, "program:script"] },
      packages: { needs: ["root", "images"] },
      "cached-environment": { needs: ["root", "images"] },
      "previous-save": { needs: isolatedLightPods },
      "some-files": { needs: isolatedLightPods },
      stranger: { needs: [...isolatedLightPods, "root", "python-venv"] },
      "torch-versions": { needs: ["conda"] },
      secrets: { needs: isolatedLightPods },
      volumes: { needs: isolatedLightPods },
    },
  ),
  eachFile({
    group: "integration",
    files: ["test/recipes/*.test.ts"],
    needs: [...isolatedLightPods, "light-torch"],
  }),
  eachFile({ group: "roles", files: ["test/roles/*.test.ts"], needs: isolatedLightPods }),
  eachFile({ group: "cases", files: ["test/cases/*.test.ts"], needs: [...realPods, "python-venv"] }),
  eachFile(
    { group: "releases", files: ["test/releases/*.slow.test.ts"], needs: [...realPods, "releases"] },
    {
      // These install their one release themselves.
      allowances: { needs: [...isolatedLightPods, "git-history"] },
      upgrade: { tier: "ci", needs: [...isolatedLightPods, "git-history"] },
    },
  ),
  eachFile(
    { group: "chain", files: ["test/chain/*.test.ts"], needs: [...realPods, "geth"] },
    {
      allowances: { needs: ["contracts", "geth"] },
      deploy: { needs: ["contracts", "geth"] },
      gas: { needs: ["contracts", "geth"] },
    },
  ),
  eachFile(
    { group: "provider", files: ["test/provider/*.test.ts"], needs: realPods },
    {
      chart: { needs: ["go"] },
      "found-a-market": { needs: [...realPods, "geth"] },
      guide: { needs: [...realPods, "geth", "chromium"] },
      https: { needs: [...realPods, "chromium"] },
      monitoring: { needs: ["contracts", "go", "program:apt-get"] },
    },
  ),
  eachFile({
    group: "app",
    files: ["frontend/test/pods/*.test.ts"],
    needs: [...realPods, "light", "chromium"],
  }),
  eachFile(
    { group: "app", files: ["frontend/test/light/*.test.ts"], needs: [...lightPods, "chromium"] },
    {
      recipe: { needs: [...isolatedLightPods, "light-torch", "chromium"] },
      record: { needs: [...isolatedLightPods, "light-torch", "chromium"] },
    },
  ),
  eachFile({ group: "histories", files: ["test/histories/*.test.ts"], needs: [...realPods, "chromium"] }),
  eachFile(
    {
      group: "gpu",
      files: ["test/gpu/*.slow.test.ts"],
      needs: [...isolatedLightPods, "light-torch", ...standInDriver],
    },
    {
      kubernetes: { needs: [...realPods, ...standInDriver] },
      lab: { needs: [...realPods, ...standInDriver, "geth", "program:ip"] },
    },
  ),
  eachFile(
    {
      group: "cuda",
      files: ["test/gpu/cards/*.slow.test.ts"],
      needs: [...realPods, ...standInDriver],
    },
    {
      v100: { needs: [...isolatedLightPods, "light-torch", ...standInDriver] },
      h100: { needs: [...isolatedLightPods, "light-torch", ...standInDriver] },
      "rtx-4090": { needs: [...realPods, ...standInDriver, "geth", "program:ip"] },
      vllm: { needs: standInDriver },
    },
  ),
  eachFile({
    group: "nvidia",
    files: ["test/nvidia/*.slow.test.ts"],
    needs: [...realPods, ...standInDriver],
  }),
  eachFile(
    { group: "saves", files: ["test/saves/*.slow.test.ts"], needs: lightPods },
    { optuna: { needs: [...lightPods, "python-venv"] } },
  ),
  eachFile(
    { group: "managed", files: ["test/managed/*.test.ts"], needs: [...realPods, "python"] },
    { lab: { needs: lightPods }, money: { needs: lightPods }, bucket: { needs: [...lightPods, "root"] } },
  ),
  eachFile(
    { group: "lab", files: ["lab/test/integration/*.test.ts"], needs: [...lightPods, "geth"] },
    { released: { needs: [...lightPods, "geth", "git-history"] } },
  ),
  eachFile(
    {
      group: "lab",
      files: ["test/lab/*.slow.test.ts"],
      needs: [...realPods, "geth", "program:ip", "program:systemd-analyze", "chromium"],
    },
    { upgrade: { needs: [...realPods, "geth", "program:ip", "git-history"] } },
  ),
  eachFile(
    { group: "bench", files: ["bench/test/*.slow.test.ts"], needs: realPods },
    { benches: { needs: [...realPods, "geth", "light", "chromium"] } },
  ),
  nodeTests({
    group: "integration",
    name: "cluster driver",
    tier: "slow",
    files: ["oracle/test/integration/!(*.slow).test.ts"],
    // In one process, so that all files share one cluster.
    flags: ["--test-isolation=none"],
    needs: realPods,
  }),
  eachFile(
    { group: "cluster", files: ["oracle/test/integration/*.slow.test.ts"], needs: realPods },
    { gangs: { needs: [...realPods, "newest-kubernetes"] } },
  ),
  eachFile(
    { group: "cluster", files: ["packages/kubernetes/test/integration/*.test.ts"], needs: ["kubernetes"] },
    { newest: { needs: ["kubernetes", "newest-kubernetes"] } },
  ),
].flat();
