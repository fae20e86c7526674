/** Real programs on a market: the README's, the recipes, other people's libraries and the benchmarks. */
import type { Suite } from "../lib/suite.ts";
import { eachFile, nodeTests } from "../lib/test-files.ts";
import { isolatedLightPods, realPods } from "./needs.ts";

export const workloadSuites: readonly Suite[] = [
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
  eachFile({
    group: "integration",
    files: ["test/recipes/*.test.ts"],
    needs: [...isolatedLightPods, "light-torch"],
  }),
  eachFile({ group: "cases", files: ["test/cases/*.test.ts"], needs: [...realPods, "python-venv"] }),
  eachFile(
    { group: "bench", files: ["bench/test/*.slow.test.ts"], needs: realPods },
    { benches: { needs: [...realPods, "geth", "light", "chromium"] } },
  ),
].flat();
