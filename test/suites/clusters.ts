/** Kubernetes and geth, and our drivers of them. */
import type { Suite } from "../lib/suite.ts";
import { eachFile, nodeTests } from "../lib/test-files.ts";
import { realPods } from "./needs.ts";

export const clusterSuites: readonly Suite[] = [
  eachFile(
    { group: "chain", files: ["test/chain/*.test.ts"], needs: [...realPods, "geth"] },
    {
      allowances: { needs: ["contracts", "geth"] },
      deploy: { needs: ["contracts", "geth"] },
      gas: { needs: ["contracts", "geth"] },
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
