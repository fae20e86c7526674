/**
 * Decides which addresses a lab's member dials. Private ones need the founder's endorsement, and loopback and link-local ones
 * are never dialled. An endorsement that has ended still counts, so that results can be fetched from a removed node: the trust
 * gate keeps new work away from it.
 */

import { addressScopeOf, DekuperError, type DirectoryNode } from "@dekuper/protocol";
import type { Address } from "viem";

/** Returns a name's IP addresses, or none. Returns undefined if only a proxy can resolve it, as in a controller's pod. */
export type ResolveHost = (host: string) => Promise<readonly string[] | undefined>;

export interface LabGuard {
  readonly wasEndorsed: (node: Address) => Promise<boolean>;
  /** Browsers cannot resolve names, so they treat them like private addresses. */
  readonly resolveHost?: ResolveHost | undefined;
}

/** The forms that daemons announce. Others could name a second host, or a Unix socket. */
const DIRECT_ADDRESS =
  /^\/(?:ip[46]|dns[46]?)\/([^/]+)(\/tcp\/\d+(?:\/ws|(\/wss|\/tls\/ws))?|\/udp\/\d+\/webrtc-direct(?:\/certhash\/[\w-]+)*)(?:\/p2p\/\w+)?$/;

/** Returns the multiaddrs to dial, with names replaced by their checked addresses. Throws `PEER_UNREACHABLE` if none is left. */
export async function permittedAddresses(
  { node, multiaddrs }: Pick<DirectoryNode, "node" | "multiaddrs">,
  { wasEndorsed, resolveHost }: LabGuard,
): Promise<string[]> {
  const isEndorsed = await wasEndorsed(node);
  const isPermitted = (host: string): boolean =>
    isEndorsed ? addressScopeOf(host) !== "closed" : addressScopeOf(host) === "global";
  const check = async (multiaddr: string): Promise<string[]> => {
    const [, host, rest, tls] = DIRECT_ADDRESS.exec(multiaddr) ?? [];
    if (host === undefined) return [];
    const found = addressScopeOf(host) === undefined ? await resolveHost?.(host) : undefined;
    if (found === undefined) return isPermitted(host) ? [multiaddr] : [];
    // A certificate is valid only for the name.
    if (tls) return found.length > 0 && found.every(isPermitted) ? [multiaddr] : [];
    return found.filter(isPermitted).map((ip) => `/${ip.includes(":") ? "ip6" : "ip4"}/${ip}${rest}`);
  };
  const permitted = (await Promise.all(multiaddrs.map(check))).flat();
  if (permitted.length > 0) return permitted;
  throw new DekuperError(
    "PEER_UNREACHABLE",
    isEndorsed
      ? `The node ${node} announces only loopback, link-local or unknown addresses.`
      : `The node ${node} has no public address, and the lab's founder has not endorsed it.`,
  );
}
