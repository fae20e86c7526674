import { formatMoney, isDekuperError, parseAmount, type Token } from "@dekuper/protocol";

/** Parses an amount that the user typed into token base units. Returns undefined if the text is invalid. */
export function tryParseAmount(text: string, token: Token): bigint | undefined {
  try {
    return parseAmount(text, token);
  } catch {
    return undefined;
  }
}

/** Says why a text is not an amount, if it is not. */
export function describeInvalidAmount(text: string, token: Token): string | undefined {
  try {
    parseAmount(text, token);
    return undefined;
  } catch (error) {
    if (isDekuperError(error)) return error.message;
    throw error;
  }
}

/** Says why a typed amount cannot be transferred, if it cannot. `limit` is what is available, in token base units. */
export function describeAmountProblem(
  text: string,
  limit: bigint | undefined,
  token: Token,
): string | undefined {
  const amount = tryParseAmount(text, token);
  if (amount === undefined) return describeInvalidAmount(text, token);
  if (amount === 0n) return "Enter an amount above zero.";
  return limit === undefined || amount <= limit
    ? undefined
    : `Only ${formatMoney(limit, token)} is available.`;
}
