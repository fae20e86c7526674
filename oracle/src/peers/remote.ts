import { addressOfPublicKey, type DirectoryNode, type PeerDirectory } from "@dekuper/protocol";
import type { Libp2p, PeerId } from "@libp2p/interface";
import { peerIdFromString } from "@libp2p/peer-id";
import type { Multiaddr } from "@multiformats/multiaddr";
import type { Address } from "viem";

/**
 * Addresses are cached because deriving one takes half a millisecond, and rate limiting and peer scoring need them
 * constantly.
 */
const MAX_CACHED_ADDRESSES = 16_384;
const chainAddressCache = new Map<string, Address | undefined>();

/** Derives a peer's chain address from its peer id. Returns undefined if its key is not secp256k1. */
export function addressOfPeer(peer: PeerId | string): Address | undefined {
  const text = peer.toString();
  if (chainAddressCache.has(text)) return chainAddressCache.get(text);
  const id = typeof peer === "string" ? peerIdFromString(peer) : peer;
  const address = id.type === "secp256k1" ? addressOfPublicKey(id.publicKey.raw) : undefined;
  const [oldest] = chainAddressCache.keys();
  if (chainAddressCache.size >= MAX_CACHED_ADDRESSES && oldest !== undefined)
    chainAddressCache.delete(oldest);
  chainAddressCache.set(text, address);
  return address;
}

/** Returns the peers with an open connection. libp2p's own `getPeers` parses each key again, which takes a millisecond. */
export function connectedPeers(libp2p: Pick<Libp2p, "getConnections">): PeerId[] {
  const peers = libp2p.getConnections().map(({ remotePeer }) => [remotePeer.toString(), remotePeer] as const);
  return [...new Map(peers).values()];
}

/** Returns the registered node that a peer has authenticated as. */
export function registeredNode(
  peer: PeerId | string,
  directory: Pick<PeerDirectory, "find">,
): DirectoryNode | undefined {
  const address = addressOfPeer(peer);
  return address === undefined ? undefined : directory.find(address);
}

/** Identifies a connection's source: its IPv4 address, its IPv6 /64 prefix (one subscriber's range), or its relay. */
export function connectionSourceOf(address: Multiaddr): string {
  const parts = address.getComponents();
  if (parts.some((part) => part.name === "p2p-circuit"))
    return `relay:${parts.find((part) => part.name === "p2p")?.value}`;
  const host = parts.find((part) => part.name === "ip4" || part.name === "ip6");
  if (host?.value === undefined) return "unknown";
  return host.name === "ip4" ? host.value : ipv6Prefix64(host.value);
}

function ipv6Prefix64(ip6: string): string {
  const [head = "", tail] = ip6.toLowerCase().split("::");
  const front = head === "" ? [] : head.split(":");
  const back = tail === undefined || tail === "" ? [] : tail.split(":");
  const zeros = tail === undefined ? 0 : Math.max(0, 8 - front.length - back.length);
  const groups = [...front, ...Array<string>(zeros).fill("0"), ...back];
  return `${groups
    .slice(0, 4)
    .map((group) => group.replace(/^0+(?=.)/, ""))
    .join(":")}::/64`;
}
