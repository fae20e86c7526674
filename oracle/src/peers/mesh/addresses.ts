import { isIP } from "node:net";
import { addressScopeOf } from "@dekuper/protocol";
import { isPublicAddress } from "@dekuper/protocol/node";

const MAX_ADDRESSES = 4;

/**
 * Returns the addresses at which other nodes can reach the mesh relay: the configured ones, or else the relay's port on
 * each host in the node's libp2p multiaddrs.
 */
export function relayAddresses({
  announce,
  port,
  multiaddrs,
  isLocalNetwork,
  isLab = false,
}: {
  /** The configured addresses, each as `HOST:PORT`. */
  readonly announce: readonly string[];
  readonly port: number;
  readonly multiaddrs: readonly string[];
  readonly isLocalNetwork: boolean;
  readonly isLab?: boolean;
}): readonly string[] {
  if (announce.length > 0) return announce.slice(0, MAX_ADDRESSES);
  const hosts = multiaddrs.flatMap((address) => {
    const [, kind = "", host = ""] = address.split("/");
    if (!/^(ip[46]|dns[46]?)$/.test(kind) || address.includes("/p2p-circuit")) return [];
    // Outside a lab, the relays of other nodes only dial public addresses.
    const isUseful =
      isLocalNetwork ||
      isIP(host) === 0 ||
      isPublicAddress(host) ||
      (isLab && addressScopeOf(host) === "private");
    return isUseful ? [kind === "ip6" ? `[${host}]` : host] : [];
  });
  return [...new Set(hosts)].slice(0, MAX_ADDRESSES).map((host) => `${host}:${port}`);
}
