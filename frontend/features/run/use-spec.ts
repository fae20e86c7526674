import { fetchSpec } from "@dekuper/client";
import type { TaskSpec } from "@dekuper/protocol";
import { skipToken, useQuery } from "@tanstack/react-query";
import { counted } from "../../ui/count.ts";
import type { Client } from "../market/client.ts";
import type { PaidRun } from "../market/paid-runs.ts";
import { useClient } from "../market/use-client.ts";
import type { RunView } from "../watch/run-view.ts";

/** What the parts of a run's page share. */
export interface Shown {
  readonly run: PaidRun;
  readonly view: RunView;
  readonly spec: TaskSpec | undefined;
}

const ANSWER_MS = 20_000;
const AGAIN_MS = 5_000;

async function readSpec(
  client: Client,
  { taskId, order, leases: [lease] }: PaidRun,
): Promise<TaskSpec | null> {
  const own = await client.store.load(taskId);
  return (
    own?.spec ??
    (lease && (await fetchSpec({ ...client, lease, order, signal: AbortSignal.timeout(ANSWER_MS) }))) ??
    null
  );
}

/** Returns what a run was ordered with: from this browser's record, or else from its provider. */
export function useSpec(run: PaidRun, isWanted = true): TaskSpec | undefined {
  const client = useClient();
  const { data } = useQuery({
    queryKey: ["spec", run.taskId, client?.key.account.address],
    queryFn:
      isWanted && client?.key.account.address === run.consumer ? () => readSpec(client, run) : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    // The node gets it after the order.
    refetchInterval: ({ state }) =>
      run.state === "running" && !state.data && state.dataUpdateCount < 20 && AGAIN_MS,
  });
  return data ?? undefined;
}

/** Such as `16 × H100`, for all workers together. */
export function machineWords({ workers, resources: { gpus, gpuModel, vCpus } }: TaskSpec): string {
  if (gpus === 0) return counted(workers * vCpus, "vCPU");
  return gpuModel === "" ? counted(workers * gpus, "GPU") : `${workers * gpus} × ${gpuModel}`;
}
