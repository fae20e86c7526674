import { formatAmount, formatMoney, parseAmount, type Token } from "@dekuper/protocol";

/** Reads a typed amount as token base units. Undefined if it is not an amount. */
export function amountOf(text: string, token: Token): bigint | undefined {
  try {
    return parseAmount(text, token);
  } catch {
    return undefined;
  }
}

/** Shows an amount that moves with all its digits, and with cents as elsewhere. */
export function formatExactly(amount: bigint, token: Token): string {
  const isInCents = amount % 10n ** BigInt(token.decimals - 2) === 0n;
  return isInCents ? formatMoney(amount, token) : formatAmount(amount, token);
}

/** Returns why an amount cannot be moved. `limit` is the available amount, in token base units. */
export function problemOf(
  amount: bigint | undefined,
  limit: bigint | undefined,
  token: Token,
): string | undefined {
  if (amount === undefined || amount === 0n) return `Enter an amount such as 40 ${token.symbol}.`;
  if (limit === undefined || amount <= limit) return undefined;
  return `There are only ${formatMoney(limit, token)}.`;
}
