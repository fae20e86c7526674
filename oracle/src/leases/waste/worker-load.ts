import { busyCpus, type GpuUse, USAGE_GAP_SECONDS, type WorkerStats } from "@dekuper/protocol";
import { EMPTY_GPU_MIB } from "../progress/unused-gpu.ts";

/** The board shows the mean load of this many seconds. */
const RECENT_SECONDS = 300;
/** Less than this is no work: a desktop on the same GPU, or a notebook server that answers an open tab. */
const WORK_THRESHOLD = { gpuPercent: 5, cpus: 0.1 } as const;

/** The samples in a row in which a GPU was below the task's minimum. */
export interface LowLoad {
  readonly since: number;
  readonly samples: number;
}

/** What the samples of one worker show so far. Times are in Unix seconds. A time without a sample is evidence of nothing. */
export interface WorkerLoad {
  /** When the newest sample was taken. */
  readonly at: number;
  /** Since when all its GPUs have been measured without a gap. */
  readonly measuredSince: number;
  /** When it last may have had load or input. */
  readonly activeAt: number;
  /** True if a GPU had load or a CUDA context in the newest sample. */
  readonly isUsingGpu: boolean;
  /** By GPU. */
  readonly low: readonly (LowLoad | undefined)[];
  readonly recent: readonly { readonly at: number; readonly stats: WorkerStats }[];
}

/** Adds a sample. Returns undefined if the driver gives no figures, as for a MIG slice. */
export function withSample(
  known: WorkerLoad | undefined,
  stats: WorkerStats,
  at: number,
  minPercent = 0,
): WorkerLoad | undefined {
  const { gpus = [], inputAt = 0 } = stats;
  if (gpus.length === 0 || gpus.some((gpu) => gpu.isLoadUnknown || gpu.memoryLimitBytes === 0))
    return undefined;
  const before = isCurrent(known, at) ? known : undefined;
  const previous = before?.recent.at(-1)?.stats;
  const cpus = previous && busyCpus(previous, stats);
  const isActive =
    cpus === undefined ||
    cpus >= WORK_THRESHOLD.cpus ||
    inputAt > (previous?.inputAt ?? 0) ||
    gpus.some(({ loadPercent }) => loadPercent >= WORK_THRESHOLD.gpuPercent);
  return {
    at,
    measuredSince: before?.measuredSince ?? at,
    activeAt: before === undefined || isActive ? at : before.activeAt,
    isUsingGpu: gpus.some((gpu) => gpu.loadPercent > 0 || gpu.memoryBytes >= EMPTY_GPU_MIB * 2 ** 20),
    low: gpus.map(({ loadPercent }, gpu) => {
      const { since = at, samples = 0 } = before?.low[gpu] ?? {};
      return loadPercent < minPercent ? { since, samples: samples + 1 } : undefined;
    }),
    recent: [...(before?.recent.filter((one) => one.at > at - RECENT_SECONDS) ?? []), { at, stats }],
  };
}

export const isCurrent = (load: WorkerLoad | undefined, now: number): load is WorkerLoad =>
  load !== undefined && now >= load.at && now - load.at <= USAGE_GAP_SECONDS;

/** Returns each GPU's mean load of the last minutes, and its memory in use now. */
export function gpuUseOf({ recent }: WorkerLoad): GpuUse[] {
  return (recent.at(-1)?.stats.gpus ?? []).map(({ memoryBytes }, gpu) => {
    const sum = recent.reduce((sum, { stats }) => sum + (stats.gpus?.[gpu]?.loadPercent ?? 0), 0);
    return { loadPercent: Math.round(sum / recent.length), memoryBytes };
  });
}
