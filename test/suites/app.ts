/** The app in Chromium. */
import type { Suite } from "../lib/suite.ts";
import { eachFile, nodeTests } from "../lib/test-files.ts";
import { isolatedLightPods, lightPods, realPods } from "./needs.ts";

export const appSuites: readonly Suite[] = [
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
  nodeTests({
    group: "browser",
    name: "dApp",
    files: ["frontend/test/browser/**/!(*.slow).test.ts"],
    flags: ["--import=./test/kit/steady-network.ts"],
    concurrency: 2,
    needs: ["contracts", "chromium"],
  }),
  // Some of these install packages, and so stay in the machine's network.
  nodeTests({
    group: "browser",
    name: "dApp",
    files: ["frontend/test/browser/**/*.slow.test.ts"],
    concurrency: 2,
    needs: ["contracts", "chromium"],
  }),
].flat();
