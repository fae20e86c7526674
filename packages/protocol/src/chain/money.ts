import type { Resources } from "../task/resources.ts";

/** The number of decimals that the contracts require of the payment token. */
export const TOKEN_DECIMALS = 6;

const SECONDS_PER_HOUR = 3600n;

/** A provider's prices, in token base units per hour. */
export interface Rates {
  readonly gpuHour: bigint;
  readonly vCpuHour: bigint;
}

/** Price of all workers, in token base units per hour; at least 1. Client and daemon both use this function. */
export function rateOf(rates: Rates, need: Pick<Resources, "gpus" | "vCpus">, workers: number): bigint {
  const each = rates.gpuHour * BigInt(need.gpus) + rates.vCpuHour * BigInt(need.vCpus);
  const rate = each * BigInt(workers);
  return rate > 0n ? rate : 1n;
}

/**
 * Price of the time between two Unix times, in token base units, exactly as TaskRegistry computes it: the
 * prices of two consecutive periods add up to the price of both together.
 */
export function worth(ratePerHour: bigint, from: number | bigint, until: number | bigint): bigint {
  return (ratePerHour * BigInt(until)) / SECONDS_PER_HOUR - (ratePerHour * BigInt(from)) / SECONDS_PER_HOUR;
}

/** Maximum price of this number of seconds, whenever they begin, in token base units. */
export function costOf(ratePerHour: bigint, seconds: number): bigint {
  return (ratePerHour * BigInt(seconds) + SECONDS_PER_HOUR - 1n) / SECONDS_PER_HOUR;
}
