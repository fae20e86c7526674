import type { RunOverview } from "@dekuper/client";
import type { AccountSigner } from "@dekuper/client/internal/account";
import { fetchSpec } from "@dekuper/client/internal/results";
import type { TaskSpec } from "@dekuper/protocol";
import { skipToken, useQuery } from "@tanstack/react-query";
import { counted } from "../../ui/count.ts";
import { describeGpus } from "../gpus/models.ts";
import { useAccess } from "../supervisor/supervision-provider.tsx";

const REQUEST_TIMEOUT_MS = 20_000;
const RETRY_DELAY_MS = 5_000;

async function readSpec(
  access: AccountSigner,
  { order, leases: [lease] }: RunOverview,
): Promise<TaskSpec | null> {
  return (
    (lease &&
      (await fetchSpec({ ...access, lease, order, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) }))) ??
    null
  );
}

/** Returns a run's task spec, from this browser's record or else from its provider. */
export function useSpec(run: RunOverview): { spec: TaskSpec | undefined; isPending: boolean } {
  const access = useAccess(run);
  const own = run.local?.launched?.spec;
  const { data, isPending } = useQuery({
    queryKey: ["spec", run.taskId, access !== undefined],
    queryFn: access && own === undefined ? () => readSpec(access, run) : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    // Keep polling, because the node receives the spec only after the order is placed.
    refetchInterval: ({ state }) =>
      run.state === "running" && !state.data && state.dataUpdateCount < 20 && RETRY_DELAY_MS,
  });
  return { spec: own ?? data ?? undefined, isPending: own === undefined && isPending };
}

/** Describes the hardware of all workers together, such as `16 × H100`. `found` is the GPU model that the driver reports. */
export function describeMachine(
  { workers, resources: { gpus, gpuModel, vCpus } }: Pick<TaskSpec, "workers" | "resources">,
  found?: string,
  providers = 1,
): string {
  if (gpus === 0) return counted(workers * vCpus, "vCPU");
  // `found` comes from the first worker, and other providers may have a different model.
  const model = (providers <= 1 && found?.replace(/^NVIDIA (GeForce )?/, "")) || gpuModel;
  return describeGpus(workers * gpus, model);
}
