/** Follows the self-test of a provider with real GPUs. Its result is shown, but never fails the market's start. */
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeStatus } from "@dekuper/node";
import type { Progress } from "./progress.ts";
import type { LocalProvider } from "./state.ts";

const GPU_TEST_TIMEOUT_MS = 120_000;
const POLL_MS = 250;

export const statusAt = async (url: string): Promise<NodeStatus> =>
  (await (await fetch(`${url}/status`)).json()) as NodeStatus;

export const hasFailedTest = (status: NodeStatus): boolean =>
  status.problems.some(({ reason }) => reason === "test-failed");

/** Waits until the GPUs are for sale, because a task would be declined before. Returns false if the node sells nothing. */
export async function awaitGpuTest(
  { name, statusUrl }: LocalProvider,
  progress: Progress,
  signal?: AbortSignal,
): Promise<boolean> {
  const deadline = Date.now() + GPU_TEST_TIMEOUT_MS;
  for (; ; await sleep(POLL_MS, undefined, { signal })) {
    progress.activity(`${name}: trying a kernel on its GPUs`);
    const status = await statusAt(statusUrl);
    if (status.gpus.free > 0) return true;
    if (!status.hasFailedGpus && !hasFailedTest(status) && Date.now() < deadline) continue;
    for (const { words, hint } of [...status.problems, ...(status.gpuWarnings ?? [])])
      progress.step(`${name}: ${words}. ${hint}`);
    return !hasFailedTest(status);
  }
}
