import { isIP } from "node:net";
import { isPublicAddress } from "@dekuper/protocol/node";

/** Returns the IP address or the name that a multiaddr begins with. */
export const hostOfMultiaddr = (address: string): string => address.split("/")[2] ?? "";

export const isLoopback = (address: string): boolean =>
  /^\/(ip4\/127\.|ip6\/::1\/|dns[46]?\/localhost\/)/.test(address);

/** Tells whether a multiaddr is publicly reachable. A DNS name is assumed to be, because the provider chose it. */
export function isPublic(address: string): boolean {
  if (!/^\/(ip|dns)/.test(address) || isLoopback(address)) return false;
  return isIP(hostOfMultiaddr(address)) === 0 || isPublicAddress(hostOfMultiaddr(address));
}

/** Rewrites the listening multiaddrs to use other IP addresses, such as a NAT router's. */
export function replaceHosts(hosts: readonly string[], listening: readonly string[]): string[] {
  const moved = hosts.flatMap((host) => {
    const kind = `/ip${isIP(host)}/`;
    const same = listening.filter((address) => address.startsWith(kind) && !address.includes("/p2p-circuit"));
    return same.map((address) => `${kind}${host}/${address.split("/").slice(3).join("/")}`);
  });
  return [...new Set(moved)];
}

/** Returns the distinct TCP and UDP ports of the IPv4 multiaddrs. */
export function portsOfMultiaddrs(
  addresses: readonly string[],
): { readonly protocol: "tcp" | "udp"; readonly port: number }[] {
  const found = new Set(
    addresses.flatMap((address) => /^\/ip4\/[^/]+\/((?:tcp|udp)\/\d+)/.exec(address)?.[1] ?? []),
  );
  return [...found].map((text) => ({
    protocol: text.startsWith("tcp") ? "tcp" : "udp",
    port: Number(text.slice(4)),
  }));
}
