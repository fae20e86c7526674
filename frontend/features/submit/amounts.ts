import { listPriceOf, priceAt } from "@dekuper/client/internal/offers";
import { isGpuWanted, leaseSeconds, type TaskSpec, type Token } from "@dekuper/protocol";
import { formatUnits } from "viem";

/** Writes a limit for the task file. It rounds up to hundredths, so that the limit still admits `amount`. */
export function formatRoundedUp(amount: bigint, { decimals }: Token): string {
  const step = 10n ** BigInt(Math.max(0, decimals - 2));
  return formatUnits(((amount + step - 1n) / step) * step, decimals);
}

/** Suggests the default budget. A tighter one would shrink the machine, and leave nothing to repeat work at a replacement. */
export const suggestBudget = (spec: TaskSpec, ratePerHour: bigint, token: Token): string =>
  formatRoundedUp(priceAt({ order: { duration: leaseSeconds(spec) } }, ratePerHour).atMost, token);

/** Returns the hourly list price of one worker's GPUs on each of a node's machines that has them. */
export function listRatesOf(
  offer: Parameters<typeof listPriceOf>[1] | undefined,
  { resources: { gpus, gpuModel } }: TaskSpec,
): bigint[] {
  if (offer === undefined || gpus === 0) return [];
  return offer.machines
    .filter((machine) => machine.gpus >= gpus && isGpuWanted(gpuModel, machine))
    .map((machine) => listPriceOf(machine, offer).ratePerHour * BigInt(gpus));
}
