import { DekuperError, linkSigner, type RequestOf } from "@dekuper/protocol";
import type { PeerId } from "@libp2p/interface";
import type { Address } from "viem";
import type { TrustLevel } from "./limits/pools.ts";
import type { PeerContext } from "./options.ts";
import { registeredNode } from "./remote.ts";

/** How long to cache whether a consumer is a customer, meaning that it has a lease here or an escrow balance. */
const CUSTOMER_STATUS_TTL_MS = 15_000;

interface PeerSession {
  readonly consumer: Address;
  isCustomer: boolean;
  lookedAt: number;
  looking?: Promise<void>;
}

/** Tracks which consumer each peer has signed in as, and whether that consumer is a customer (has a lease or a balance). */
export class PeerSessions {
  private readonly context: PeerContext;
  private readonly onCustomer: (peer: PeerId) => void;
  private readonly links = new Map<string, PeerSession>();

  /** `onCustomer` is called when a peer turns out to be a customer. */
  constructor(context: PeerContext, onCustomer: (peer: PeerId) => void) {
    this.context = context;
    this.onCustomer = onCustomer;
  }

  /** Signs a peer in as a consumer. Throws `NOT_ALLOWED` unless the consumer's key has signed the peer id. */
  async hello(peer: PeerId, { consumer, signature }: RequestOf<"hello">, signal: AbortSignal): Promise<void> {
    if ((await linkSigner(this.context.deployment, peer.toString(), signature)) !== consumer)
      throw new DekuperError("NOT_ALLOWED", `The link's signature is not one of ${consumer} for this peer.`);
    if (signal.aborted) return; // The peer may have disconnected, and then its session would never be deleted.
    const link = { consumer, isCustomer: false, lookedAt: 0 };
    this.links.set(peer.toString(), link);
    void this.look(peer, link);
  }

  /** Deletes the session of a peer that has disconnected. */
  forget(peer: PeerId): void {
    this.links.delete(peer.toString());
  }

  consumerOf(peer: PeerId): Address | undefined {
    return this.links.get(peer.toString())?.consumer;
  }

  /** Tells whether a peer is signed in as a customer. Unlike `rank`, it waits for the balance check. */
  async isCustomer(peer: PeerId): Promise<boolean> {
    const link = this.links.get(peer.toString());
    if (link !== undefined) await this.look(peer, link);
    return link?.isCustomer === true;
  }

  /** Returns a peer's trust level, and the account or host that its usage is counted against. */
  rank(peer: PeerId, host: string): { readonly standing: TrustLevel; readonly owner: string } {
    const node = registeredNode(peer, this.context.directory);
    if (node !== undefined) return { standing: "node", owner: node.node };
    const link = this.links.get(peer.toString());
    if (link === undefined) return { standing: "stranger", owner: host };
    void this.look(peer, link);
    return link.isCustomer
      ? { standing: "customer", owner: link.consumer }
      : { standing: "stranger", owner: host };
  }

  /** Checks the balance in the background, so that a slow RPC does not delay requests. */
  private look(peer: PeerId, link: PeerSession): Promise<void> | undefined {
    const now = performance.now();
    if (link.lookedAt > 0 && now - link.lookedAt < CUSTOMER_STATUS_TTL_MS) return link.looking;
    link.lookedAt = now;
    link.looking = this.context.readPolicy.isCustomer(link.consumer).then(
      (isCustomer) => {
        const isNews = isCustomer && !link.isCustomer;
        link.isCustomer = isCustomer;
        if (isNews && this.links.get(peer.toString()) === link) this.onCustomer(peer);
      },
      () => {
        link.lookedAt = 0; // Retry on the next request.
      },
    );
    return link.looking;
  }
}
