/** The app in Chromium. */
import type { Suite } from "../lib/suite.ts";
import { eachFile, nodeTests } from "../lib/test-files.ts";
import { isolatedLightPods, lightPods, realPods } from "./needs.ts";

const features = (...names: string[]): string[] => names.map((name) => `frontend/features/${name}`);
const inSdk = (...paths: string[]): string[] => paths.map((path) => `packages/client/src/${path}`);

/** Declares slow tests of pages, with a chain and simulated nodes. Some install packages, so all stay in the machine's network. */
const withSimulatedNodes = (name: string, stems: readonly string[], subject: readonly string[]): Suite[] =>
  nodeTests({
    group: "browser",
    name: `browser/${name}`,
    files: stems.map((stem) => `frontend/test/browser/${stem}.slow.test.ts`),
    concurrency: 2,
    needs: ["contracts", "chromium"],
    subject,
  });

export const appSuites: readonly Suite[] = [
  eachFile({
    group: "app",
    files: ["frontend/test/pods/*.test.ts"],
    needs: [...realPods, "chromium"],
    subject: ["frontend/pages", "frontend/ui", "frontend/package.json", ...features("shell", "workers")],
  }),
  eachFile(
    { group: "app", files: ["frontend/test/light/*.test.ts"], needs: [...lightPods, "chromium"] },
    {
      console: { subject: [...features("provide"), "oracle/src/monitoring/console"] },
      groups: { subject: [...features("runs", "storage"), ...inSdk("run/groups", "run/deletion")] },
      recipe: {
        needs: [...isolatedLightPods, "light-torch", "chromium"],
        subject: [...features("recipe", "tuned"), "packages/tune/src"],
      },
      "released-profile": {
        needs: [...lightPods, "git-history", "chromium"],
        subject: features("draft/older-formats", "key/older-formats", "storage"),
      },
      results: {
        needs: [...isolatedLightPods, "light-torch", "chromium"],
        subject: [...features("charts", "files", "watch"), "frontend/ui/save-stream.ts"],
      },
      trust: { subject: features("trust", "order", "supervisor") },
      unattended: { subject: [...features("order", "supervisor", "workers"), ...inSdk("run/managed")] },
    },
  ),
  eachFile({
    group: "histories",
    files: ["test/histories/*.test.ts"],
    needs: [...isolatedLightPods, "python", "chromium"],
    subject: [...features("supervisor"), ...inSdk("run/supervisor.ts", "run/phase.ts", "run/steps")],
  }),
  nodeTests({
    group: "browser",
    name: "dApp",
    files: ["frontend/test/browser/**/!(*.slow).test.ts"],
    flags: ["--import=./test/kit/steady-network.ts"],
    concurrency: 2,
    needs: ["contracts", "chromium"],
  }),
  withSimulatedNodes(
    "money",
    ["allowances", "contract-wallet", "money", "payments", "wallets"],
    [...features("account", "key", "wallet"), ...inSdk("account", "chain/payments.ts")],
  ),
  withSimulatedNodes(
    "form",
    ["form", "own-script", "project", "recipe", "trust"],
    features("draft", "recipe", "submit", "trust"),
  ),
  withSimulatedNodes(
    "runs",
    ["conditions", "history", "orders", "runs", "runs-list"],
    features("charts", "order", "run", "runs", "supervisor", "watch"),
  ),
  withSimulatedNodes(
    "visitors",
    ["board", "explorer", "verify", "visitor"],
    features("explorer", "gpus", "landing", "manual", "market", "network", "peers", "verify"),
  ),
  withSimulatedNodes(
    "notebook",
    ["notebook", "worker-page"],
    [...features("notebook"), "frontend/public/port.html", "frontend/public/port.js"],
  ),
  withSimulatedNodes(
    "next-start",
    ["next-start"],
    ["frontend/app", "frontend/next.config.ts", "frontend/package.json"],
  ),
].flat();
