import type { Address, Hex } from "viem";
import type { LinksOffer } from "./sites.ts";

/** The peer-to-peer layer's view of the node registry: which nodes are valid peers, and their addresses. */
export interface PeerDirectory {
  /** Looks up a node. Returns undefined if it is not registered or has been retired. */
  find(node: Address): DirectoryNode | undefined;
  /** Every node that announced itself on the chain recently. */
  all(): readonly DirectoryNode[];
}

export interface DirectoryNode {
  readonly node: Address;
  /** The node's uncompressed secp256k1 public key, 64 bytes. */
  readonly publicKey: Hex;
  readonly multiaddrs: readonly string[];
  /** How the node connects to other providers. Unset if it does not. */
  readonly links?: LinksOffer | undefined;
  /** The nodes that relay connections to this node, as listed in its offer. */
  readonly relays?: readonly Address[] | undefined;
  readonly relayBytesPerDay?: number | undefined;
}

/**
 * Completes a registered multiaddr with the peer id that follows from the registered key. An id in the text
 * is never trusted, except that of a relay before `/p2p-circuit`, which is part of the address.
 */
export function dialAddress(multiaddr: string, peerId: string): string {
  const circuit = multiaddr.lastIndexOf("/p2p-circuit");
  const tail = circuit < 0 ? 0 : circuit;
  const id = multiaddr.indexOf("/p2p/", tail);
  return `${(id < 0 ? multiaddr : multiaddr.slice(0, id)).replace(/\/+$/, "")}/p2p/${peerId}`;
}
