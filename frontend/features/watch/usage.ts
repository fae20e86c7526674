import type { AccountSigner } from "@dekuper/client/internal/account";
import type { NodeLeaseRef } from "@dekuper/client/internal/runs";
import { USAGE_GAP_SECONDS, type Usage } from "@dekuper/protocol";
import type { Hex } from "viem";
import { runCache } from "../storage/run-cache.ts";

const REQUEST_TIMEOUT_MS = 10_000;
const IDLE_PERCENT = 5;
const IDLE_SECONDS = 600;

const store = runCache<Usage>("histories");
const keyOf = (id: Hex, { taskId }: NodeLeaseRef): string => `usage ${id} ${taskId}`;

/** Returns a run's cached resource usage at one provider. `id` comes from `idOf(run)`. */
export const cachedUsage = (id: Hex, lease: NodeLeaseRef): Promise<Usage | undefined> =>
  store.get(keyOf(id, lease));

/** Fetches and caches the resource usage of a run's first worker. Returns the cached usage if the provider does not answer. */
export async function readUsage(
  { links }: AccountSigner,
  id: Hex,
  lease: NodeLeaseRef,
): Promise<Usage | undefined> {
  const { node, taskId, index, job } = lease;
  const [kept, signal] = [await cachedUsage(id, lease), AbortSignal.timeout(REQUEST_TIMEOUT_MS)];
  const usage = await links.ask(node, "usage", { taskId, index, job }, signal).catch(() => undefined); // the run's status already reports an unreachable node
  const timeOf = (one: Usage | undefined): number => one?.samples.at(-1)?.[0] ?? 0;
  if (usage === undefined || timeOf(usage) <= timeOf(kept)) return kept;
  await store.put(keyOf(id, lease), usage);
  return usage;
}

/** Returns how many seconds the GPUs have been idle, or undefined if that is too short to report. `now` is Unix time. */
export function idleSeconds(usage: Usage | undefined, now: number): number | undefined {
  let [idle, since] = [0, now];
  for (const [at, seconds, percent] of usage?.samples.toReversed() ?? []) {
    if (percent === null || percent >= IDLE_PERCENT || since - at > USAGE_GAP_SECONDS) break;
    [idle, since] = [idle + seconds, at - seconds];
  }
  return idle >= IDLE_SECONDS ? idle : undefined;
}
