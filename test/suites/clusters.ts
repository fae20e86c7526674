/** Kubernetes and geth, and our drivers of them. */
import type { Suite } from "../lib/suite.ts";
import { eachFile, nodeTests } from "../lib/test-files.ts";
import { realPods } from "./needs.ts";

const GETH = ["packages/provision/geth", "devnet/market/src/geth.ts"];
const GAS = [...GETH, "contracts", "packages/protocol/src/chain/gas.ts"];

const embedded = (...names: readonly string[]): string[] =>
  names.map((name) => `packages/kubernetes/src/${name}`);
/** The pins of the packaged Kubernetes, and the settings of its programs. */
const KUBERNETES = embedded("build/conda.ts", "build/containerd.ts", "control-plane");
const LIFE = [...KUBERNETES, ...embedded("machine", "supervisor", "start.ts", "stop.ts", "sweep.ts")];

export const clusterSuites: readonly Suite[] = [
  eachFile(
    { group: "chain", files: ["test/chain/*.test.ts"], needs: ["contracts", "geth"] },
    {
      allowances: { subject: [...GAS, "packages/client/src/account"] },
      deploy: { subject: [...GETH, "contracts", "ignition", "scripts/founding", "scripts/found-market.ts"] },
      gas: { subject: [...GAS, "packages/client/src/chain/send.ts"] },
      task: {
        needs: [...realPods, "geth"],
        subject: [...GETH, "oracle/src/chain", "packages/client/src/chain", "packages/protocol/src/chain"],
      },
    },
  ),
  nodeTests({
    group: "integration",
    name: "cluster driver",
    tier: "slow",
    files: ["oracle/test/integration/!(*.slow).test.ts"],
    // In one process, so that all files share one cluster.
    flags: ["--test-isolation=none"],
    needs: realPods,
    subject: [
      ...KUBERNETES,
      "agent",
      "deploy/rbac.yaml",
      "oracle/src/cluster",
      "oracle/src/monitoring/doctor",
    ],
  }),
  eachFile(
    { group: "cluster", files: ["oracle/test/integration/*.slow.test.ts"], needs: realPods },
    {
      gangs: {
        needs: [...realPods, "newest-kubernetes"],
        subject: [
          "packages/kubernetes/binaries",
          ...embedded("build/binary-recipes.ts", "control-plane"),
          "oracle/src/cluster/abilities.ts",
          "oracle/src/cluster/objects",
        ],
      },
      gpus: {
        subject: [
          "packages/kubernetes/binaries/gpus",
          ...embedded("devices", "machines.ts"),
          "oracle/src/cluster/capacity.ts",
          "oracle/src/cluster/objects",
          "oracle/src/monitoring/doctor",
        ],
      },
    },
  ),
  eachFile(
    {
      group: "cluster",
      files: ["packages/kubernetes/test/integration/*.test.ts"],
      needs: ["kubernetes"],
      subject: LIFE,
    },
    {
      "image-store": {
        needs: ["kubernetes", "newest-kubernetes"],
        subject: ["packages/kubernetes/binaries/runtime/containerd", ...embedded("build", "images")],
      },
      "two-clusters": { subject: [...LIFE, ...embedded("network", "layout.ts")] },
    },
  ),
].flat();
