import { formatMoney, parseAmount, type Token } from "@dekuper/protocol";

/** Parses an amount that the user typed into token base units. Returns undefined if the text is invalid. */
export function tryParseAmount(text: string, token: Token): bigint | undefined {
  try {
    return parseAmount(text, token);
  } catch {
    return undefined;
  }
}

/** Returns a validation message if the amount cannot be transferred. `limit` is what is available, in token base units. */
export function describeAmountProblem(
  amount: bigint | undefined,
  limit: bigint | undefined,
  token: Token,
): string | undefined {
  if (amount === undefined || amount === 0n) return `Enter an amount such as 40 ${token.symbol}.`;
  if (limit === undefined || amount <= limit) return undefined;
  return `Only ${formatMoney(limit, token)} is available.`;
}
