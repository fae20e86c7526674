import type { Access, LeaseAt } from "@dekuper/client/internal";
import { isDekuperError } from "@dekuper/protocol";
import { USAGE_GAP_SECONDS, type Usage, withStats } from "@dekuper/protocol/internal";
import type { Hex } from "viem";
import { browserStore } from "../storage/browser-store.ts";

const REQUEST_TIMEOUT_MS = 10_000;
const IDLE_PERCENT = 5;
const IDLE_SECONDS = 600;

const store = browserStore<Usage>("histories");
const keyOf = (id: Hex, { taskId }: LeaseAt): string => `usage ${id} ${taskId}`;

/** Returns what this browser has kept of a run's usage at one provider. `id`: see `idOf`. */
export const keptUsage = (id: Hex, lease: LeaseAt): Promise<Usage | undefined> => store.get(keyOf(id, lease));

/**
 * Asks a provider what the run's first worker has used, and keeps that. Providers up to release 0.2.0 tell only the present moment,
 * so there each call adds one sample while `isRunning`. Without an answer, it returns what was kept.
 */
export async function readUsage(
  { links }: Access,
  id: Hex,
  lease: LeaseAt,
  isRunning = false,
): Promise<Usage | undefined> {
  const { node, taskId, index } = lease;
  const [kept, signal] = [await keptUsage(id, lease), AbortSignal.timeout(REQUEST_TIMEOUT_MS)];
  const sample = async (error: unknown): Promise<Usage | undefined> => {
    if (!isRunning || !isDekuperError(error, "VERSION_UNSUPPORTED")) return undefined;
    const stats = await links.ask(node, "stats", { taskId, index, rank: 0 }, signal);
    return withStats(kept, stats, Math.floor(Date.now() / 1000));
  };
  const usage = await links
    .ask(node, "usage", { taskId, index }, signal)
    .catch(sample)
    .catch(() => undefined); // the status tells of a silent node
  const timeOf = (one: Usage | undefined): number => one?.samples.at(-1)?.[0] ?? 0;
  if (usage === undefined || timeOf(usage) <= timeOf(kept)) return kept;
  await store.put(keyOf(id, lease), usage);
  return usage;
}

/** Returns for how many seconds the GPUs have been idle, if that is long enough to say so. `now` is Unix time. */
export function idleSeconds(usage: Usage | undefined, now: number): number | undefined {
  let [idle, since] = [0, now];
  for (const [at, seconds, percent] of usage?.samples.toReversed() ?? []) {
    if (percent === null || percent >= IDLE_PERCENT || since - at > USAGE_GAP_SECONDS) break;
    [idle, since] = [idle + seconds, at - seconds];
  }
  return idle >= IDLE_SECONDS ? idle : undefined;
}
