import { DekuperError } from "@dekuper/protocol";
import type { PublicClient } from "viem";

/** EIP-1559 fees of one transaction, in wei per gas. */
export interface Fees {
  readonly maxFee: bigint;
  readonly tip: bigint;
}

const DEFAULT_PRIORITY_FEE_WEI = 1_000_000_000n;

/**
 * Returns twice the base fee plus the RPC's suggested tip, limited by the cap. Throws `GAS_CAP_REACHED` if
 * even the base fee is above the cap.
 */
export function feesFor(baseFee: bigint, suggestedTip: bigint, cap: bigint): Fees {
  if (baseFee + 1n > cap)
    throw new DekuperError("GAS_CAP_REACHED", "The chain's base fee is above gas.maxFeePerGas.", {
      details: { baseFee, cap },
      hint: "Raise gas.maxFeePerGas, or wait until gas is cheaper.",
    });
  const maxFee = min(baseFee * 2n + suggestedTip, cap);
  return { maxFee, tip: min(suggestedTip, maxFee) };
}

/**
 * Returns the fees for replacing a stuck transaction. RPCs require an increase of at least 10%. Returns undefined if that
 * would exceed the cap.
 */
export function bumpedFees(before: Fees, current: Fees, cap: bigint): Fees | undefined {
  const raised = (value: bigint) => (value * 9n) / 8n + 1n;
  const maxFee = max(raised(before.maxFee), current.maxFee);
  if (maxFee > cap) return undefined;
  return { maxFee, tip: min(max(raised(before.tip), current.tip), maxFee) };
}

/** The tip that the RPC suggests, or 1 gwei if it suggests none. */
export async function suggestedTip(client: PublicClient): Promise<bigint> {
  return client.estimateMaxPriorityFeePerGas().catch(() => DEFAULT_PRIORITY_FEE_WEI);
}

const min = (a: bigint, b: bigint) => (a < b ? a : b);
const max = (a: bigint, b: bigint) => (a > b ? a : b);
