/** NVIDIA's programs and CUDA builds of torch, on imitated cards. */
import type { Need, Suite } from "../lib/suite.ts";
import { eachFile } from "../lib/test-files.ts";
import { isolatedLightPods, realPods, standInDriver } from "./needs.ts";

const lightTorch: readonly Need[] = [...isolatedLightPods, "light-torch"];

const DEVICES = "packages/kubernetes/src/devices";
const CUDA_TORCH = "packages/kubernetes/src/cuda-torch";
const LIGHT_CARDS = [DEVICES, "devnet/light/src/pods", "devnet/market/src/gpus.ts"];
const LIGHT_IMAGE = [CUDA_TORCH, "devnet/light/src/images"];
const PROGRAMS = [
  ...LIGHT_IMAGE,
  "packages/python/recipes",
  "examples/fine-tune",
  "examples/rl",
  "examples/train-ddp",
  "oracle/src/cluster/agents/environment.ts",
  "oracle/src/cluster/agents/hub-variables.ts",
];

export const gpuSuites: readonly Suite[] = [
  eachFile(
    { group: "gpu", files: ["test/gpu/*.slow.test.ts"], needs: [...lightTorch, ...standInDriver] },
    {
      "driver-faults": { subject: LIGHT_CARDS },
      "failed-install": { subject: [...LIGHT_IMAGE, "packages/client/src/lease/order/prepare.ts"] },
      kubernetes: {
        needs: [...realPods, "light-torch", ...standInDriver],
        subject: [DEVICES, CUDA_TORCH, "packages/kubernetes/src/images"],
      },
      lab: {
        needs: [...realPods, ...standInDriver, "geth", "newest-kubernetes", "program:ip"],
        subject: [DEVICES, CUDA_TORCH, "packages/kubernetes/src/images/pull.ts"],
      },
      namespaces: { subject: [...LIGHT_CARDS, ...LIGHT_IMAGE] },
      processes: { subject: [...LIGHT_CARDS, ...LIGHT_IMAGE] },
      report: { subject: ["examples/fine-tune", "packages/python/dekuper/torch"] },
      "shared-gpu": {
        needs: isolatedLightPods,
        subject: [
          "oracle/src/cluster/shared-gpu.ts",
          "oracle/src/leases/gpu-guests.ts",
          "oracle/src/offers/gpu-hosts.ts",
          "oracle/src/offers/plan/guests.ts",
          "packages/client/src/run/machines/shared-gpu.ts",
          "packages/protocol/src/task/shared-gpu.ts",
        ],
      },
      throttling: {
        subject: [
          "agent/internal/userland/stats/gpu_limits.go",
          "oracle/src/leases/progress/throttling-watch.ts",
          "oracle/src/monitoring/doctor/gpu-probe.ts",
          "oracle/src/offers/availability/throttling.ts",
          "packages/protocol/src/wire/gpu-throttling.ts",
        ],
      },
      "torch-versions": {
        needs: ["light-torch"],
        subject: ["packages/python/dekuper", "packages/python/test", `${CUDA_TORCH}/builds.ts`],
      },
    },
  ),
  eachFile(
    {
      group: "cuda",
      files: ["test/gpu/cards/*.slow.test.ts"],
      needs: [...lightTorch, ...standInDriver],
      subject: PROGRAMS,
    },
    { vllm: { needs: standInDriver, subject: ["examples/rl/gpu.yaml"] } },
  ),
  eachFile({
    group: "nvidia",
    files: ["test/nvidia/*.slow.test.ts"],
    needs: [...realPods, ...standInDriver],
    subject: [
      "agent/internal/net/canary",
      "agent/internal/userland/stats/gpu_devices.go",
      "oracle/src/cluster/gpu-devices.ts",
      "oracle/src/cluster/gpu-verdicts.ts",
      "oracle/src/cluster/objects/gpus.ts",
      "oracle/src/cluster/objects/network-policies.ts",
      "oracle/src/cluster/workers/canaries.ts",
      "oracle/src/cluster/workers/ordered-devices.ts",
      "oracle/src/cluster/workers/policy-gate.ts",
      "oracle/src/monitoring/doctor",
    ],
  }),
].flat();
