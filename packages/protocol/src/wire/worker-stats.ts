import { z } from "zod";
import { count, printable } from "../base/codecs.ts";
import { gpuLimitsSchema } from "./gpu-throttling.ts";

const nonNegativeIntSchema = count(2 ** 53 - 1);

/** Resource usage of one worker's container at one moment. Values that the machine does not report are missing. */
export const workerStatsSchema = z.object({
  /** Unix milliseconds, by the worker's clock. */
  at: nonNegativeIntSchema,
  /** Processor time since the container's start, summed over all processors, in milliseconds. */
  cpuMs: nonNegativeIntSchema.optional(),
  memoryBytes: nonNegativeIntSchema.optional(),
  memoryLimitBytes: nonNegativeIntSchema.optional(),
  /** Disk space that the worker's folders use, including inputs. */
  diskBytes: nonNegativeIntSchema.optional(),
  /** When a terminal of the worker last got input, in Unix milliseconds by the worker's clock. */
  inputAt: nonNegativeIntSchema.optional(),
  gpus: z
    .array(
      z.object({
        name: printable(64),
        /** GPU utilisation, in percent. */
        loadPercent: count(100),
        /** True if the driver reports no utilisation, so that `loadPercent` is 0. */
        isLoadUnknown: z.boolean().optional(),
        memoryBytes: nonNegativeIntSchema,
        memoryLimitBytes: nonNegativeIntSchema,
        ...gpuLimitsSchema.shape,
      }),
    )
    .max(64)
    .optional(),
});
export type WorkerStats = z.output<typeof workerStatsSchema>;

/** Returns the average number of busy processors between two measurements, such as 1.5, or undefined if it is unknown. */
export function busyCpus(before: WorkerStats, now: WorkerStats): number | undefined {
  const { at, cpuMs } = now;
  if (cpuMs === undefined || before.cpuMs === undefined || at <= before.at || cpuMs < before.cpuMs)
    return undefined;
  return (cpuMs - before.cpuMs) / (at - before.at);
}
