/** On a network without IPv4, DNS64 wraps each IPv4 address in the prefix of RFC 6052. */

import ipaddr from "ipaddr.js";
import { isInRange } from "./address-scope.ts";

export const NAT64_RANGE = "64:ff9b::/96";

/** Returns the IPv6 range that wraps an IPv4 range. */
export function toNat64Range(range: string): string {
  const [address, length] = ipaddr.IPv4.parseCIDR(range);
  return `${ipaddr.IPv6.parse(`64:ff9b::${address}`)}/${96 + length}`;
}

/** Returns the IPv4 address that an address wraps, and any other address as it is. */
export const withoutNat64 = (address: string): string =>
  isInRange(address, NAT64_RANGE) ? ipaddr.parse(address).toByteArray().slice(12).join(".") : address;
