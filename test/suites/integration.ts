/** The command, the daemon and the agent together. */
import type { Suite } from "../lib/suite.ts";
import { eachFile } from "../lib/test-files.ts";
import { isolatedLightPods, lightPods, realPods } from "./needs.ts";

export const integrationSuites: readonly Suite[] = [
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
].flat();
