import ipaddr from "ipaddr.js";

/**
 * `private` covers the ranges that labs and their VPNs use. `closed` addresses lead to the dialling machine itself, its link or
 * its cloud's metadata service, or wrap an IPv4 address in IPv6. No node of a lab may have one.
 */
export type AddressScope = "closed" | "private" | "global";

/** The first scope with a matching range applies. An address in none of them is closed. */
const SCOPES: readonly (readonly [AddressScope, readonly string[]])[] = [
  [
    "closed",
    [
      "0.0.0.0/8", // this network
      "127.0.0.0/8", // loopback
      "169.254.0.0/16", // link-local; the metadata services of most clouds
      "224.0.0.0/3", // multicast, reserved, broadcast
      "100.100.100.200/32", // Alibaba's metadata service
      "168.63.129.16/32", // Azure's
      "192.0.0.192/32", // Oracle's
      "fd00:ec2::/32", // Amazon's
      "fd20:ce::/32", // Google's
      "2001::/32", // Teredo
      "2002::/16", // 6to4
    ],
  ],
  ["private", ["10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"]],
  ["global", ["0.0.0.0/0", "2000::/3"]],
];

/** Classifies a host without resolving it, so it returns undefined for a name other than `localhost`. It works in browsers. */
export function addressScopeOf(host: string): AddressScope | undefined {
  const url = `http://${host.includes(":") ? `[${host}]` : host}`;
  if (!/^[\w.:-]+$/.test(host) || !URL.canParse(url)) return "closed";
  // The URL parser decides what forms such as 0x7f.1 mean, because it also decides where a request goes.
  const name = new URL(url).hostname.replace(/^\[|\]$/g, "");
  if (!ipaddr.isValid(name)) return /(^|\.)localhost\.?$/.test(name) ? "closed" : undefined;
  return SCOPES.find(([, ranges]) => ranges.some((range) => isInRange(name, range)))?.[0] ?? "closed";
}

/** Tells whether an IP address is in a CIDR range. False if either is something else, or IPv4 in octal or a short form. */
export function isInRange(address: string, range: string): boolean {
  const { IPv4, IPv6 } = ipaddr;
  if (IPv4.isValidFourPartDecimal(address))
    return IPv4.isValidCIDRFourPartDecimal(range) && IPv4.parse(address).match(IPv4.parseCIDR(range));
  return IPv6.isValid(address) && IPv6.isValidCIDR(range) && IPv6.parse(address).match(IPv6.parseCIDR(range));
}
