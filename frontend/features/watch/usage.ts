import type { WorkerStats } from "@dekuper/protocol";

/** What worker 0 used at one moment. Of its GPUs: the mean load in percent, and the memory of the fullest. */
export interface Usage {
  /** Unix time, seconds. */
  readonly time: number;
  readonly memoryBytes?: number | undefined;
  readonly gpu?: { readonly load: number; readonly bytes: number; readonly limit: number } | undefined;
}

const IDLE_PERCENT = 5;
const IDLE_SECONDS = 600;
/** After a longer gap, as when a laptop has slept, nobody knows what the GPUs did. In seconds. */
const GAP_SECONDS = 120;

export function usageOf({ gpus = [], memoryBytes }: WorkerStats, time: number): Usage {
  const [fullest] = gpus.toSorted((one, other) => other.memoryBytes - one.memoryBytes);
  const load = gpus.reduce((sum, { loadPercent }) => sum + loadPercent, 0) / gpus.length;
  return {
    time,
    memoryBytes,
    gpu: fullest && { load, bytes: fullest.memoryBytes, limit: fullest.memoryLimitBytes },
  };
}

/** Returns for how many seconds the GPUs have been idle, if that is long enough to say so. */
export function idleSeconds(usage: readonly Usage[]): number | undefined {
  const before = usage.findLastIndex(
    ({ gpu, time }, at) =>
      !(gpu && gpu.load < IDLE_PERCENT) || (usage[at + 1]?.time ?? time) - time > GAP_SECONDS,
  );
  const [first, last] = [usage[before + 1], usage.at(-1)];
  return first && last && last.time - first.time >= IDLE_SECONDS ? last.time - first.time : undefined;
}
