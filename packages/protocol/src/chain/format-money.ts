import { formatUnits } from "viem";

export interface Token {
  readonly symbol: string;
  readonly decimals: number;
}

/** The number of decimal places to show. Amounts below one cent show this many significant digits instead. */
const DISPLAY_DECIMALS = 2;

/** Formats a balance in base units as `1,234.50 USDC`, rounded down. */
export function formatMoney(amount: bigint, token: Token): string {
  return `${formatNumber(amount, token)} ${token.symbol}`;
}

/** Formats a cost in base units as `1,234.51 USDC`, rounded up. */
export function formatCost(amount: bigint, token: Token): string {
  const unit = roundingStepOf(amount, token);
  return formatMoney(((amount + unit - 1n) / unit) * unit, token);
}

/** Formats an amount in base units without rounding, as `0.641056 USDC` or `2.20 USDC`. Receipts and bills use it. */
export function formatExactAmount(amount: bigint, token: Token): string {
  return `${formatDigits(amount, token)} ${token.symbol}`;
}

/** As `formatMoney`, without the symbol. */
export function formatNumber(amount: bigint, token: Token): string {
  const unit = roundingStepOf(amount, token);
  return formatDigits((amount / unit) * unit, token);
}

function formatDigits(amount: bigint, token: Token): string {
  const [whole = "0", fraction = ""] = formatUnits(amount, token.decimals).split(".");
  const grouped = whole.replaceAll(/\B(?=(\d{3})+$)/g, ",");
  return `${grouped}.${fraction.padEnd(DISPLAY_DECIMALS, "0")}`;
}

/** Returns the value of the last digit that is displayed, in base units. */
function roundingStepOf(amount: bigint, { decimals }: Token): bigint {
  const cent = 10n ** BigInt(Math.max(0, decimals - DISPLAY_DECIMALS));
  const magnitude = amount < 0n ? -amount : amount;
  if (magnitude === 0n || magnitude >= cent) return cent;
  return 10n ** BigInt(Math.max(0, magnitude.toString().length - DISPLAY_DECIMALS));
}
