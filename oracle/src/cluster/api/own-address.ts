import { createSocket } from "node:dgram";
import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { isIP } from "node:net";
import { networkInterfaces } from "node:os";

/** Returns the provider's announced IP addresses. From inside its network, these can lead to the router's admin page. */
export function announcedIpsOf({ announce }: { readonly announce: readonly string[] }): readonly string[] {
  return announce.map((address) => address.split("/")[2] ?? "").filter((host) => isIP(host) > 0);
}

/**
 * Returns the source IP addresses from which the daemon may connect to pods. Inside a cluster, this covers every
 * interface, because a host-network pod reaches pods on other machines from a tunnel's address.
 */
export async function daemonSourceAddresses(apiServer: string): Promise<readonly string[]> {
  if (!process.env.KUBERNETES_SERVICE_HOST)
    return [(await sourceAddressFor(apiServer).catch(() => undefined)) ?? []].flat();
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  return [
    ...new Set(all.filter(({ internal, scopeid }) => !internal && !scopeid).map(({ address }) => address)),
  ];
}

/**
 * Returns the local address from which this machine would connect to a URL's host, or undefined if that is
 * this machine. Sends nothing.
 */
export async function sourceAddressFor(url: string): Promise<string | undefined> {
  const { address, family } = await lookup(new URL(url).hostname.replace(/^\[|\]$/g, ""));
  const socket = createSocket(family === 6 ? "udp6" : "udp4");
  try {
    socket.connect(9, address);
    await once(socket, "connect");
    const own = socket.address().address;
    return /^(127\.|::1$)/.test(own) ? undefined : own;
  } finally {
    socket.close();
  }
}
