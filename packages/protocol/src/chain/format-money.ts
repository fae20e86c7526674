/**
 * One rule shows money everywhere. What is held or paid is exact, so that parts add up to their total. Offers, limits and
 * estimates are rounded up, so that nobody pays more than was shown.
 */
import { formatUnits } from "viem";

export interface Token {
  readonly symbol: string;
  readonly decimals: number;
}

/** The least number of decimal places. A cost below one cent is rounded to this many significant digits. */
const DISPLAY_DECIMALS = 2;

/** Formats a balance or a payment in base units exactly, as `0.641056 USDC` or `1,234.50 USDC`. */
export function formatMoney(amount: bigint, token: Token): string {
  return `${formatNumber(amount, token)} ${token.symbol}`;
}

/** Formats an offer, a limit or an estimate in base units as `1,234.51 USDC`, rounded up. */
export function formatCost(amount: bigint, token: Token): string {
  return formatMoney(roundCostUp(amount, token), token);
}

/** As `formatMoney`, without the symbol. */
export function formatNumber(amount: bigint, token: Token): string {
  const [whole = "0", fraction = ""] = formatUnits(amount, token.decimals).split(".");
  const grouped = whole.replaceAll(/\B(?=(\d{3})+$)/g, ",");
  return `${grouped}.${fraction.padEnd(DISPLAY_DECIMALS, "0")}`;
}

function roundCostUp(amount: bigint, { decimals }: Token): bigint {
  const cent = 10n ** BigInt(Math.max(0, decimals - DISPLAY_DECIMALS));
  const unit = amount >= cent ? cent : 10n ** BigInt(Math.max(0, `${amount}`.length - DISPLAY_DECIMALS));
  return ((amount + unit - 1n) / unit) * unit;
}
