import type { TokenInfo } from "@dekuper/client/internal/account";
import { checksummed, DekuperError, isDekuperError, parseAmount } from "@dekuper/protocol";
import { type Address, isAddress } from "viem";

/** Parses a positive amount of the payment token. The word `all` returns `most`, the available balance. */
export function readAmount(text: string, token: TokenInfo, most?: bigint): bigint {
  const amount = text === "all" && most !== undefined ? most : parseAmount(text, token);
  if (amount > 0n) return amount;
  if (text === "all")
    throw new DekuperError("UNIT_INVALID", `There is nothing to move: \`all\` is 0 ${token.symbol}.`, {
      details: { got: text },
      hint: "`dekuper account` shows where a key's money is.",
    });
  throw new DekuperError("UNIT_INVALID", `Got ${JSON.stringify(text)}, expected an amount above zero.`, {
    details: { got: text },
  });
}

/** Parses an address. `what` names the argument in errors. */
export function readAddress(text: string, what: string): Address {
  if (isAddress(text, { strict: false })) return checksummed(text, what);
  throw new DekuperError("USAGE", `${what}: got ${JSON.stringify(text)}, expected 0x and 40 hex digits.`, {
    details: { got: text },
  });
}

/** Calls `parse`. If it rejects a quantity with `UNIT_INVALID`, rethrows the error with the flag's name in the message. */
export function parseFlagValue<Value>(flag: string, parse: () => Value): Value {
  try {
    return parse();
  } catch (error) {
    if (!isDekuperError(error, "UNIT_INVALID")) throw error;
    const { got, expected } = error.details;
    const message = `${flag}: got ${JSON.stringify(got)}, expected ${expected}.`;
    throw new DekuperError(error.code, message, { details: error.details });
  }
}

/** The `--from` and `--to` flags: the first and last day of a report, both inclusive. */
export interface DateRangeFlags {
  readonly from?: string | undefined;
  readonly to?: string | undefined;
}

const SECONDS_PER_DAY = 86_400;

/** Converts `--from` and `--to` to Unix times: the start of the first day and the end of the last. */
export function readDateRange({ from, to }: DateRangeFlags): {
  from: number | undefined;
  until: number | undefined;
} {
  return {
    from: from === undefined ? undefined : readDay(from, "--from"),
    until: to === undefined ? undefined : readDay(to, "--to") + SECONDS_PER_DAY,
  };
}

/** Parses a date such as `2026-01-31`, and returns the Unix time at which that day starts in UTC. */
function readDay(text: string, flag: string): number {
  const ms = /^\d{4}-\d{2}-\d{2}$/.test(text) ? Date.parse(`${text}T00:00:00Z`) : Number.NaN;
  // `Date` rolls an impossible date such as 31 June over into the next month, so compare the result with the input.
  if (!Number.isNaN(ms) && new Date(ms).toISOString().startsWith(text)) return ms / 1000;
  throw new DekuperError(
    "USAGE",
    `${flag}: got ${JSON.stringify(text)}, expected a day such as 2026-01-31.`,
    {
      details: { got: text },
    },
  );
}
