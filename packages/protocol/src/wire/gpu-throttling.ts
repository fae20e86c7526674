/** Decides when a GPU counts as throttled, and words it for the owner and the consumer. It is only ever a warning. */
import { z } from "zod";
import { count, printable } from "../base/codecs.ts";

const wattsSchema = count(100_000).optional();

/** What the driver says about a GPU's limits. Whatever it does not support is missing. */
export const gpuLimitsSchema = z.object({
  /** The enforced power limit, which is the lowest of all that apply. */
  powerLimitWatts: wattsSchema,
  defaultPowerLimitWatts: wattsSchema,
  isThermallyThrottled: z.boolean().optional(),
});
type GpuLimits = z.output<typeof gpuLimitsSchema>;

/** The GPUs of one worker or machine that are throttled for the same cause. */
export const gpuThrottlingSchema = z.object({
  /** `power-limit`, `thermal`, or a cause that a newer release has added. */
  cause: printable(32),
  gpus: count(1_024),
  /** With `power-limit`, the limits of the slowest of them. */
  powerLimitWatts: wattsSchema,
  defaultPowerLimitWatts: wattsSchema,
});
export type GpuThrottling = z.output<typeof gpuThrottlingSchema>;

/** The most entries in a status's `throttledGpus`. */
export const MAX_THROTTLING_REPORTS = 8;
/** A smaller cut costs little speed, and laptops shift a few watts between processor and GPU. */
const MIN_POWER_SHARE = 0.9;

const powerShareOf = ({ powerLimitWatts, defaultPowerLimitWatts }: GpuLimits): number =>
  powerLimitWatts && defaultPowerLimitWatts ? powerLimitWatts / defaultPowerLimitWatts : 1;

export function throttlingOf(gpus: readonly GpuLimits[] = []): GpuThrottling[] {
  const limited = gpus
    .filter((gpu) => powerShareOf(gpu) < MIN_POWER_SHARE)
    .sort((one, other) => powerShareOf(one) - powerShareOf(other));
  const { powerLimitWatts, defaultPowerLimitWatts } = limited[0] ?? {};
  return [
    { cause: "power-limit", gpus: limited.length, powerLimitWatts, defaultPowerLimitWatts },
    { cause: "thermal", gpus: gpus.filter((gpu) => gpu.isThermallyThrottled).length },
  ].filter((found) => found.gpus > 0);
}

/** Returns a sentence without its full stop, such as `A GPU of worker-0 is limited to 250 W of its default 450 W`. */
export function describeThrottling(found: GpuThrottling, where: string): string {
  const { cause, gpus, powerLimitWatts: limit, defaultPowerLimitWatts: usual } = found;
  const subject = gpus === 1 ? `A GPU of ${where} is` : `${gpus} GPUs of ${where} are`;
  if (cause === "thermal") return `${subject} thermally throttled`;
  if (cause !== "power-limit" || !limit || !usual) return `${subject} throttled`;
  return gpus === 1
    ? `${subject} limited to ${limit} W of its default ${usual} W`
    : `${subject} limited to as little as ${limit} W of their default ${usual} W`;
}
