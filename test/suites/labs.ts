/** Labs, providers and the npm packages, installed as their guides say. */
import type { Need, Suite } from "../lib/suite.ts";
import { eachFile, nodeTests } from "../lib/test-files.ts";
import { lightPods, realPods, standInDriver } from "./needs.ts";

const inGuest: readonly Need[] = ["kubernetes", "newest-kubernetes", "guests", "program:ssh"];
const inLan: readonly Need[] = [...realPods, "newest-kubernetes", "geth", "program:ip", "program:curl"];

/** What the embedded Kubernetes asks of the kernel, systemd and the firewall. */
const ON_THE_KERNEL = [
  "packages/machine/probe.sh",
  "packages/kubernetes/binaries",
  ...["control-plane", "machine", "network"].map((name) => `packages/kubernetes/src/${name}`),
];
const LAB_CHAIN = ["lab/src/chain", "packages/provision/geth"];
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
    { group: "guest", files: ["test/guest/*.slow.test.ts"], needs: inGuest },
    {
      lab: {
        needs: [...inGuest, "geth", "program:curl"],
        subject: [
          ...ON_THE_KERNEL,
          "lab/src/service",
          ...["serve", "shutdown", "systemd", "unit"].map((name) => `lab/src/workstation/${name}.ts`),
          "oracle/src/leases/shutdown.ts",
          "devnet/market/src/sudo.ts",
          "packages/provision/src/trial.ts",
        ],
      },
      "stock-kernel": { subject: ON_THE_KERNEL },
    },
  ),
  eachFile(
    { group: "provider", files: ["test/provider/*.test.ts"], needs: realPods },
    {
      chart: { needs: ["go"], subject: ["deploy/chart", "oracle/src/config"] },
      "found-a-market": {
        needs: [...realPods, "geth", "program:curl"],
        subject: [
          "deploy",
          ...["found-a-market", "install", "operate"].map((page) => `docs/providers/${page}.md`),
          ...["images", "images.ts", "stage.ts", "chart.ts", "founding", "found-market.ts"].map(
            (name) => `scripts/${name}`,
          ),
          "cli/src/commands/node",
          "oracle/src/monitoring/doctor",
          "oracle/src/startup",
        ],
      },
      monitoring: {
        needs: ["contracts", "go", "program:apt-get"],
        subject: ["deploy/chart/files", "oracle/src/monitoring"],
      },
      nat: {
        needs: [...realPods, "chromium"],
        subject: [
          "oracle/src/peers/reach",
          "packages/client/src/transport",
          "packages/protocol/src/node/data-channels.ts",
          "scripts/site.ts",
        ],
      },
    },
  ),
  eachFile(
    {
      group: "lab",
      files: ["lab/test/integration/*.test.ts"],
      needs: [...lightPods, "geth"],
      subject: [...LAB_CHAIN, "lab/src/founder"],
    },
    {
      chain: { subject: LAB_CHAIN },
      membership: { subject: ["lab/src/membership", "cli/src/commands/market"] },
      outage: { subject: [...LAB_CHAIN, "lab/src/founder/restore.ts", "oracle/src/chain"] },
      released: { needs: [...lightPods, "geth", "git-history"] },
    },
  ),
  eachFile(
    { group: "lab", files: ["test/lab/*.slow.test.ts"], needs: inLan },
    {
      cluster: {
        subject: [...ON_THE_KERNEL, "lab/src/workstation/cluster.ts", "packages/provision/src/trial.ts"],
      },
      "go-home": {
        needs: [...inLan, ...standInDriver],
        subject: [
          "lab/src/sharing",
          "packages/kubernetes/binaries/gpus",
          "oracle/src/offers/queue",
          "oracle/src/leases/waste",
          "oracle/src/cluster/shared-folders.ts",
          "packages/kubernetes/src/shared-folders.ts",
        ],
      },
      guide: {
        needs: [...inLan, ...standInDriver, "program:systemd-analyze", "chromium"],
        subject: ["lab/src", "docs/providers/lab.md"],
      },
      images: { needs: ["kubernetes"], subject: ["lab/src/images", "packages/kubernetes/src/images"] },
      upgrade: {
        needs: [...inLan, "git-history"],
        subject: [
          "lab/src/workstation",
          "lab/src/founder",
          "oracle/src/leases/upgrade.ts",
          "packages/kubernetes/binaries",
          "packages/kubernetes/src/images/pull.ts",
          "packages/provision/geth",
        ],
      },
    },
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
