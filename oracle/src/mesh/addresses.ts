import { isIP } from "node:net";
import { isPublicAddress } from "@dekuper/protocol/node";

const MAX_ADDRESSES = 4;

/** Returns where others may reach the door: at the configured addresses, or on the hosts of the node's multiaddrs. */
export function relayAddresses({
  announce,
  port,
  multiaddrs,
  isLocalNetwork,
}: {
  /** As `HOST:PORT`. */
  readonly announce: readonly string[];
  readonly port: number;
  readonly multiaddrs: readonly string[];
  readonly isLocalNetwork: boolean;
}): readonly string[] {
  if (announce.length > 0) return announce.slice(0, MAX_ADDRESSES);
  const hosts = multiaddrs.flatMap((address) => {
    const [, kind = "", host = ""] = address.split("/");
    if (!/^(ip[46]|dns[46]?)$/.test(kind) || address.includes("/p2p-circuit")) return [];
    // Other nodes' doors dial public addresses only.
    const isUseful = isLocalNetwork || isIP(host) === 0 || isPublicAddress(host);
    return isUseful ? [kind === "ip6" ? `[${host}]` : host] : [];
  });
  return [...new Set(hosts)].slice(0, MAX_ADDRESSES).map((host) => `${host}:${port}`);
}
