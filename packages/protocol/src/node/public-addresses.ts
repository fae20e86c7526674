import { lookup } from "node:dns";
import { isIP, type LookupFunction } from "node:net";
import { toBlockList } from "./ip-ranges.ts";

/**
 * IP ranges that are blocked for tasks and for URLs from untrusted input, in addition to all IPv6 outside 2000::/3. They
 * come from IANA's special-purpose registries (RFC 6890 and its updates), plus one Azure address.
 * `agent/internal/net/gateway/closed.txt` has the same list.
 */
export const closedAddresses = [
  "0.0.0.0/8", // this network
  "10.0.0.0/8", // private
  "100.64.0.0/10", // carrier-grade NAT; Alibaba's metadata service
  "127.0.0.0/8", // loopback
  "168.63.129.16/32", // Azure's host
  "169.254.0.0/16", // link-local; the metadata services of most clouds
  "172.16.0.0/12", // private
  "192.0.0.0/24", // protocol assignments; Oracle's metadata service
  "192.0.2.0/24", // documentation
  "192.88.99.0/24", // 6to4 relays
  "192.168.0.0/16", // private
  "198.18.0.0/15", // benchmarks
  "198.51.100.0/24", // documentation
  "203.0.113.0/24", // documentation
  "224.0.0.0/3", // multicast, reserved, broadcast
  "2001::/23", // protocol assignments; Teredo, which embeds IPv4 addresses
  "2001:db8::/32", // documentation
  "2002::/16", // 6to4, which embeds IPv4 addresses
  "3fff::/20", // documentation
] as const;

const blockedRanges = toBlockList(closedAddresses);
const globalUnicastRange = toBlockList(["2000::/3"]);

/** Tells whether an IP address is public, and therefore safe to connect to on behalf of untrusted input. */
export function isPublicAddress(address: string): boolean {
  const family = isIP(address);
  if (family === 4) return !blockedRanges.check(address, "ipv4");
  return family === 6 && globalUnicastRange.check(address, "ipv6") && !blockedRanges.check(address, "ipv6");
}

/**
 * Creates a DNS lookup that returns only addresses that `isOpen` allows. If a host has none, it fails with the error from
 * `refuse`.
 */
export function openLookup(
  isOpen: (address: string) => boolean,
  refuse: (host: string, address: string) => Error,
): LookupFunction {
  return (host, options, answer) =>
    lookup(host, { ...options, all: true }, (error, found) => {
      const open = (found ?? []).filter(({ address }) => isOpen(address));
      const [first] = open;
      if (error !== null) answer(error, []);
      else if (first === undefined) answer(refuse(host, found[0]?.address ?? "nothing"), []);
      else if (options.all) answer(null, open);
      else answer(null, first.address, first.family);
    });
}
