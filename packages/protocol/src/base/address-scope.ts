/**
 * `private` covers the ranges that labs and their VPNs use. `closed` addresses lead to the dialling machine itself, its link or
 * its cloud's metadata service, or wrap an IPv4 address in IPv6. No node of a lab may have one.
 */
export type AddressScope = "closed" | "private" | "global";

const METADATA_SERVICES = ["100.100.100.200", "168.63.129.16", "192.0.0.192"];
/** The IPv6 prefixes of Amazon's and Google's metadata services. */
const METADATA_PREFIX = /^\[(fd00:ec2|fd20:ce):/;

/** Classifies a host without resolving it, so it returns undefined for a name other than `localhost`. It works in browsers. */
export function addressScopeOf(host: string): AddressScope | undefined {
  const url = `http://${host.includes(":") ? `[${host}]` : host}`;
  if (!/^[\w.:-]+$/.test(host) || !URL.canParse(url)) return "closed";
  const { hostname } = new URL(url); // normalizes forms such as 0x7f.1
  if (hostname.startsWith("[")) return scopeOfIpv6(hostname);
  if (/^[\d.]+$/.test(hostname)) return scopeOfIpv4(hostname);
  return /(^|\.)localhost\.?$/.test(hostname) ? "closed" : undefined;
}

function scopeOfIpv4(address: string): AddressScope {
  const [first = 0, second = 0] = address.split(".").map(Number);
  const isIn = (byte: number, from: number, to = from): boolean =>
    first === byte && from <= second && second <= to;
  if (first === 0 || first === 127 || first >= 224 || isIn(169, 254) || METADATA_SERVICES.includes(address))
    return "closed";
  return first === 10 || isIn(172, 16, 31) || isIn(192, 168) || isIn(100, 64, 127) ? "private" : "global";
}

function scopeOfIpv6(bracketed: string): AddressScope {
  if (/^\[f[cd]\w\w:/.test(bracketed)) return METADATA_PREFIX.test(bracketed) ? "closed" : "private";
  const isTunnel = /^\[(2002|2001:0?):/.test(bracketed); // 6to4 and Teredo
  return /^\[[23]\w{3}:/.test(bracketed) && !isTunnel ? "global" : "closed";
}
