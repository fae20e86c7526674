import { formatAmount, formatMoney, parseAmount, type Token } from "@dekuper/protocol";

/** Parses an amount that the user typed into token base units. Returns undefined if the text is invalid. */
export function tryParseAmount(text: string, token: Token): bigint | undefined {
  try {
    return parseAmount(text, token);
  } catch {
    return undefined;
  }
}

/** Formats the amount of a transfer without rounding. An amount in whole cents uses the usual money format. */
export function formatExactAmount(amount: bigint, token: Token): string {
  const isInCents = amount % 10n ** BigInt(token.decimals - 2) === 0n;
  return isInCents ? formatMoney(amount, token) : formatAmount(amount, token);
}

/** Returns a validation message if the amount cannot be transferred. `limit` is what is available, in token base units. */
export function describeAmountProblem(
  amount: bigint | undefined,
  limit: bigint | undefined,
  token: Token,
): string | undefined {
  if (amount === undefined || amount === 0n) return `Enter an amount such as 40 ${token.symbol}.`;
  if (limit === undefined || amount <= limit) return undefined;
  return `There are only ${formatMoney(limit, token)}.`;
}
