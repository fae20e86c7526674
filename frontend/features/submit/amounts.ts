import type { Token } from "@dekuper/protocol";
import { formatUnits } from "viem";

/** Writes a limit for the task file. It rounds up to hundredths, so that the limit still admits `amount`. */
export function formatRoundedUp(amount: bigint, { decimals }: Token): string {
  const step = 10n ** BigInt(Math.max(0, decimals - 2));
  return formatUnits(((amount + step - 1n) / step) * step, decimals);
}
