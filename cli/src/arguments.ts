import type { TokenInfo } from "@dekuper/client";
import { DekuperError, parseAmount } from "@dekuper/protocol";
import { type Address, getAddress, isAddress } from "viem";

/** Parses an amount of the payment token, above zero. `all` stands for `most`. */
export function readAmount(text: string, token: TokenInfo, most?: bigint): bigint {
  const amount = text === "all" && most !== undefined ? most : parseAmount(text, token);
  if (amount > 0n) return amount;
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

/** Throws `USAGE` for an address in mixed case whose checksum (EIP-55) is wrong. */
export function checksummed(text: Address, what: string): Address {
  const address = getAddress(text);
  if (text === address || !/[a-f]/.test(text) || !/[A-F]/.test(text)) return address;
  throw new DekuperError("USAGE", `${what}: ${text} has a wrong checksum, so it is probably mistyped.`, {
    details: { got: text },
    hint: "Copy the address again.",
  });
}
