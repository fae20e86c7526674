import { KubernetesError, type KubernetesErrorCode } from "@dekuper/kubernetes";
import type { ModeFlags } from "./mode.ts";
import type { UpOptions } from "./up.ts";

/** Failures that a light market does not share. It too needs conda-forge and Go, and a wrong setting is the user's to correct. */
const MACHINE_FAILURES: readonly KubernetesErrorCode[] = [
  "TOOL_MISSING",
  "COMMAND_FAILED",
  "IMAGE_FAILED",
  "NO_FREE_SUBNET",
  "CLUSTER_FAILED",
];

/**
 * Starts a market. No check foresees every machine, so if the embedded Kubernetes fails and no flag needs it, this says why and
 * starts a light market. `start` must leave nothing behind when it fails.
 */
export async function withLightFallback<Plan extends Pick<UpOptions, "mode" | "progress" | "signal">>(
  start: (plan: Plan) => Promise<unknown>,
  plan: Plan,
  { kubernetes, kubeconfig, rpcUrl }: ModeFlags,
): Promise<void> {
  try {
    await start(plan);
  } catch (error) {
    if (plan.mode === "light" || kubernetes || kubeconfig || rpcUrl || plan.signal?.aborted) throw error;
    if (!(error instanceof KubernetesError && MACHINE_FAILURES.includes(error.code))) throw error;
    plan.progress.step("Kubernetes did not start, so this will be a light market");
    plan.progress.detail(error.message);
    // The hint of a failed cluster names its logs, which have been removed with it.
    if (error.hint && error.code !== "CLUSTER_FAILED") plan.progress.detail(error.hint);
    await start({ ...plan, mode: "light" });
  }
}
