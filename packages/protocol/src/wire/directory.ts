import type { Address, Hex } from "viem";
import type { LinksOffer } from "./sites.ts";

/** The registry as the peer layer needs it: which nodes may be talked to, and where. */
export interface PeerDirectory {
  /** Undefined if the node is not registered or has been retired. */
  find(node: Address): DirectoryNode | undefined;
  /** Every node that announced itself on the chain recently. */
  all(): readonly DirectoryNode[];
}

export interface DirectoryNode {
  readonly node: Address;
  /** 64 bytes. */
  readonly publicKey: Hex;
  readonly multiaddrs: readonly string[];
  /** Missing if the node has no links to other providers. */
  readonly links?: LinksOffer | undefined;
  /** As in its offer. */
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
