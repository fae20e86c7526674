import { hasWrongChecksum } from "@dekuper/protocol";
import { isAddress } from "viem";

/** Says what is wrong with the text of an address field. Undefined if it is an address, or empty. */
export function addressProblem(text: string): string | undefined {
  if (hasWrongChecksum(text))
    return "This address has a wrong checksum, so it is probably mistyped. Copy it again.";
  return text === "" || isAddress(text, { strict: false })
    ? undefined
    : "Enter an address: 0x and 40 hex digits.";
}
