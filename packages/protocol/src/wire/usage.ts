import { z } from "zod";
import { count, printable, unixSeconds } from "../base/codecs.ts";
import type { WorkerStats } from "./worker-stats.ts";

/** Maximum length of a usage history, chosen to fit in one response. */
export const MAX_USAGE_SAMPLES = 280;
/** This many of the newest samples keep their full resolution when the history is compacted. */
const FULL_RESOLUTION_SAMPLES = 40;
/** If two samples are more than this many seconds apart, the usage between them counts as unknown. */
export const USAGE_GAP_SECONDS = 150;
const MAX_MIB = 2 ** 30;

const memoryMiBSchema = count(MAX_MIB).nullable();
/** A worker's mean GPU utilisation and peak memory during the `seconds` before the Unix time `at`. Null means unknown. */
const usageSampleSchema = z.tuple([
  unixSeconds,
  unixSeconds,
  z.number().min(0).max(100).nullable(),
  memoryMiBSchema,
  memoryMiBSchema,
]);
export type UsageSample = [
  at: number,
  seconds: number,
  gpuPercent: number | null,
  gpuMiB: number | null,
  memoryMiB: number | null,
];

/** The usage history of a lease's first worker. With several GPUs, it records the memory of the one that uses the most. */
export const usageSchema = z.object({
  /** The GPU's name and total memory, as its driver reports them. */
  gpu: z.object({ name: printable(64), memoryMiB: count(MAX_MIB) }).optional(),
  /** The samples in chronological order. */
  samples: z.array(usageSampleSchema).max(MAX_USAGE_SAMPLES),
});
export type Usage = z.output<typeof usageSchema>;

const bytesToMiB = (bytes: number): number => Math.min(MAX_MIB, Math.round(bytes / 2 ** 20));
const roundToTenths = (percent: number): number => Math.round(10 * percent) / 10;

/** Appends a measurement taken at Unix time `at`. A full history is downsampled evenly over its whole time span. */
export function withStats(
  usage: Usage | undefined,
  { gpus: reported = [], memoryBytes }: WorkerStats,
  at: number,
): Usage {
  const before = usage?.samples ?? [];
  const pause = at - (before.at(-1)?.[0] ?? 0);
  if (usage !== undefined && pause <= 0) return usage;
  // Agents report zeros where the driver gives no figures, as for a MIG slice.
  const gpus = reported.every(({ memoryLimitBytes }) => memoryLimitBytes > 0) ? reported : [];
  const [fullest] = gpus.toSorted((one, other) => other.memoryBytes - one.memoryBytes);
  const gpu = fullest ? { name: fullest.name, memoryMiB: bytesToMiB(fullest.memoryLimitBytes) } : usage?.gpu;
  const newest: UsageSample = [
    at,
    pause > USAGE_GAP_SECONDS ? 1 : pause,
    fullest ? roundToTenths(gpus.reduce((sum, { loadPercent }) => sum + loadPercent, 0) / gpus.length) : null,
    fullest ? bytesToMiB(fullest.memoryBytes) : null,
    memoryBytes === undefined ? null : bytesToMiB(memoryBytes),
  ];
  return { ...(gpu && { gpu }), samples: compactSamples([...before, newest]) };
}

/** If there are too many samples, merges the adjacent pair that spans the least time. */
function compactSamples(samples: UsageSample[]): UsageSample[] {
  if (samples.length <= MAX_USAGE_SAMPLES) return samples;
  const spans = samples.slice(1, -FULL_RESOLUTION_SAMPLES).map(([at], before) => {
    const [earlier, seconds] = samples[before] as UsageSample;
    return at - earlier + seconds;
  });
  const first = spans.indexOf(Math.min(...spans));
  return samples.toSpliced(
    first,
    2,
    mergeSamples(samples[first] as UsageSample, samples[first + 1] as UsageSample),
  );
}

function mergeSamples(one: UsageSample, other: UsageSample): UsageSample {
  const seconds = one[1] + other[1];
  const peak = (field: 3 | 4): number | null =>
    one[field] === null ? other[field] : Math.max(one[field], other[field] ?? 0);
  const load =
    one[2] === null || other[2] === null
      ? (one[2] ?? other[2])
      : roundToTenths((one[2] * one[1] + other[2] * other[1]) / seconds);
  return [other[0], seconds, load, peak(3), peak(4)];
}
