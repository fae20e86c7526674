import { describeGpu, type GpuKind, tryParseJson } from "@dekuper/protocol";
import type { AgentState } from "../agents/agent-state.ts";
import type { PodJson } from "../api/kubernetes-api.ts";
import { describeDevices, isDeviceOfKind } from "../gpu-devices.ts";
import { podAnnotations } from "../objects/names.ts";
import { sharedGpuIdOf } from "../shared-gpu.ts";

/**
 * Returns an agent's state, changed to not ready if its pod has other GPUs than were sold. The node signs its price only
 * for ready workers, so nobody pays for those.
 */
export function withOrderedDevices(pod: PodJson | undefined, state: AgentState): AgentState {
  if (!state.ready || state.gpus === undefined) return state;
  // Where all cards share one device file, as under WSL, the runtime cannot confine a guest to its host's.
  if (sharedGpuIdOf(pod) !== undefined && state.gpus.length > 1)
    return { ...state, ready: false, gpuProblem: "it sees other GPUs than the one that it shares" };
  const sold = tryParseJson<GpuKind[]>(pod?.metadata?.annotations?.[podAnnotations.gpuKinds] ?? "");
  if (sold === undefined || state.gpus.every((gpu) => sold.some((kind) => isDeviceOfKind(gpu, kind))))
    return state;
  const gpuProblem = `it has ${describeDevices(state.gpus)}, but the offer was for ${sold.map(describeGpu).join(" or ")}`;
  return { ...state, ready: false, gpuProblem };
}
