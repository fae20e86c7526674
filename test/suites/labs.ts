/** Labs, providers and the npm packages, installed as their guides say. */
import type { Suite } from "../lib/suite.ts";
import { eachFile, nodeTests } from "../lib/test-files.ts";
import { lightPods, realPods } from "./needs.ts";

/** How the command gets onto a machine, and starts there. */
const INSTALLATION = [
  "package-lock.json",
  "packages/machine",
  "cli/bin",
  "cli/bundler.mjs",
  "scripts/prepare.mjs",
];

export const labSuites: readonly Suite[] = [
  eachFile(
    { group: "guest", files: ["test/guest/*.slow.test.ts"], needs: ["kubernetes", "guests", "program:ssh"] },
    { lab: { needs: ["kubernetes", "guests", "geth", "program:ssh", "program:curl"] } },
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
  nodeTests({
    group: "packages",
    name: "npm packages",
    files: ["test/packages/{chain-names,images}.test.ts"],
    concurrency: 2,
  }),
  eachFile(
    { group: "packages", files: ["test/packages/*.slow.test.ts"], needs: ["contracts", "go"] },
    {
      clone: { subject: [...INSTALLATION, "scripts/setup.mjs"] },
      "git-url": { subject: INSTALLATION },
      packed: {
        subject: [
          ...INSTALLATION,
          "scripts/pack.ts",
          "packages/client/README.md",
          "packages/client/src/index.ts",
          "packages/kubernetes/src/images/command-layer.ts",
          "docs/start/install.md",
        ],
      },
    },
  ),
].flat();
