/** NVIDIA's programs and CUDA builds of torch, on imitated cards. */
import type { Suite } from "../lib/suite.ts";
import { eachFile } from "../lib/test-files.ts";
import { isolatedLightPods, realPods, standInDriver } from "./needs.ts";

export const gpuSuites: readonly Suite[] = [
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
].flat();
