/** Real programs on a market: the README's, the recipes, other people's libraries and the benchmarks. */
import type { Suite } from "../lib/suite.ts";
import { eachFile, nodeTests } from "../lib/test-files.ts";
import { isolatedLightPods, realPods } from "./needs.ts";

const lightTorch = [...isolatedLightPods, "light-torch"] as const;

const INSTALLER = "packages/python/installer";
const ACROSS = "packages/python/dekuper/torch";
const SCRIPTS = "packages/python/recipes";
const LIGHT_TORCH = "devnet/light/src/images/torch.conda.json";
const TORCH_IMAGE = "packages/kubernetes/src/images/torch-layer.ts";
const TUNE = [SCRIPTS, "packages/tune/src", "cli/src/commands/runs/tune", "cli/src/commands/runs/tuned"];

export const workloadSuites: readonly Suite[] = [
  eachFile(
    { group: "end-to-end", files: ["test/end-to-end/*.test.ts"], needs: realPods },
    {
      start: { name: "npm start on Kubernetes", tier: "ci", needs: [...realPods, "program:script"] },
      command: {
        subject: [
          "devnet/market/src",
          "cli/src/commands/node",
          "docs/guides/costs.md",
          "docs/guides/troubleshooting.md",
        ],
      },
      "first-start": {
        needs: ["light-torch", "program:script"],
        subject: [
          "scripts/setup.mjs",
          "package-lock.json",
          "packages/provision/src/app.ts",
          "devnet/market/src/dapp.ts",
        ],
      },
      "long-run": { needs: lightTorch, subject: [ACROSS, "examples/train-across", LIGHT_TORCH] },
      readme: {
        needs: lightTorch,
        subject: ["README.md", "docs/guides/data.md", "docs/guides/sweeps.md", "devnet/market/src/demo"],
      },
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
    { group: "recipes", files: ["test/recipes/*.test.ts"], needs: lightTorch, subject: TUNE },
    {
      chat: { subject: [...TUNE, "packages/python/dekuper/tuned.py", "docs/guides/use-a-model.md"] },
      scripts: {
        needs: ["light-torch"],
        subject: [SCRIPTS, "packages/tune/src/recipes/usage.ts", LIGHT_TORCH],
      },
    },
  ),
  eachFile(
    { group: "libraries", files: ["test/libraries/*.test.ts"], needs: realPods },
    {
      callbacks: { needs: ["light-torch"], subject: [ACROSS, `${SCRIPTS}/requirements.txt`, LIGHT_TORCH] },
      frameworks: {
        subject: ["agent/internal/net/mesh", "examples/torchft", "examples/train-across", TORCH_IMAGE],
      },
      installer: {
        needs: ["root", "images"],
        subject: [
          INSTALLER,
          "packages/project/src/inference/packages",
          "packages/project/src/command/installer.ts",
          "packages/project/src/command/apt-script.ts",
          TORCH_IMAGE,
        ],
      },
      roles: { subject: ["packages/python/dekuper/pool", "examples/rl", "examples/evaluator"] },
    },
  ),
  eachFile(
    { group: "cases", files: ["test/cases/*.test.ts"], needs: [...realPods, "python-venv"] },
    {
      cases: {
        subject: [
          "packages/client/src/node/sources",
          "packages/client/src/node/docker-login.ts",
          "agent/internal/download",
          "agent/internal/exits",
          "agent/internal/net/proxy",
        ],
      },
      libraries: {
        subject: [
          "examples/fine-tune",
          ...["automation", "notebooks", "reruns", "shells"].map((guide) => `docs/guides/${guide}.md`),
          "cli/src/commands/runs/notebook.ts",
          "cli/src/commands/runs/ssh.ts",
          "packages/client/src/node/ssh-connection.ts",
          "agent/internal/sessions",
          "packages/client/src/task/webhook.ts",
        ],
      },
      "private-mirror": {
        subject: [
          "oracle/src/cluster/private-hosts.ts",
          "agent/internal/net/proxy",
          "agent/internal/net/gateway",
        ],
      },
      repeat: {
        needs: [...lightTorch, "root", "program:ip", "program:openssl"],
        subject: [
          INSTALLER,
          "agent/internal/inventory",
          "packages/client/src/task/version-pins.ts",
          "packages/client/src/task/pin-program.ts",
          "packages/client/src/node/provenance",
        ],
      },
    },
  ),
  eachFile(
    { group: "bench", files: ["bench/test/*.slow.test.ts"], needs: realPods },
    {
      benches: {
        needs: [...realPods, "geth", "light"],
        subject: ["bench/loop.ts", "bench/peers", "bench/lab-chain.ts"],
      },
      scale: {
        needs: [...realPods, "light"],
        subject: [
          "bench/long",
          "oracle/src/cluster/workers",
          "oracle/src/peers/gossip",
          "oracle/src/leases/upkeep.ts",
        ],
      },
    },
  ),
].flat();
