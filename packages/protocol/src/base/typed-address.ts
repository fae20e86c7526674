import { type Address, getAddress } from "viem";
import { z } from "zod";
import { DekuperError } from "./errors.ts";

export const ADDRESS_PATTERN = /^0x[0-9a-fA-F]{40}$/;
export const BAD_CHECKSUM_MESSAGE =
  "expected an address with a right checksum: this one is probably mistyped";

/** Tells whether a mixed-case address fails its EIP-55 checksum. An all-lower-case or all-upper-case address has no checksum. */
export function hasWrongChecksum(text: string): boolean {
  return ADDRESS_PATTERN.test(text) && /[a-f]/.test(text) && /[A-F]/.test(text) && text !== getAddress(text);
}

/** Returns a user-entered address in checksummed form. Throws `USAGE` if its checksum is wrong. `what` names the argument. */
export function checksummed(text: string, what: string): Address {
  if (!hasWrongChecksum(text)) return getAddress(text);
  throw new DekuperError("USAGE", `${what}: ${text} has a wrong checksum, so it is probably mistyped.`, {
    details: { got: text },
    hint: "Copy the address again.",
  });
}

/** An address in a hand-edited file. A wrong checksum is rejected, and the address decodes to the checksummed form. */
export const typedAddress = z.codec(
  z
    .string()
    .regex(ADDRESS_PATTERN, "expected an address")
    .refine((text) => !hasWrongChecksum(text), BAD_CHECKSUM_MESSAGE),
  z.custom<Address>(),
  { decode: (text) => getAddress(text), encode: (value) => value },
);
