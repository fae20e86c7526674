import { compressedPublicKey, type DirectoryNode, dialAddress } from "@dekuper/protocol";
import { publicKeyFromRaw } from "@libp2p/crypto/keys";
import type { Libp2p, PeerId } from "@libp2p/interface";
import { peerIdFromPublicKey } from "@libp2p/peer-id";
import { type Multiaddr, multiaddr } from "@multiformats/multiaddr";
import type { Address } from "viem";
import { refusalIn } from "./guard/policy.ts";
import type { PeerContext } from "./options.ts";
import { addressOfPeer, connectedPeers } from "./remote.ts";

const FIRST_BACKOFF_MS = 1_000;
const MAX_BACKOFF_MS = 60_000;
const PARALLEL_DIALS = 8;
const DIAL_TIMEOUT_MS = 10_000;
/** Maximum number of addresses to try for one node. */
const MAX_ADDRESSES = 16;

/** Derives a node's libp2p peer id from its registered public key. */
export function peerIdOfNode(node: DirectoryNode): PeerId {
  return peerIdFromPublicKey(publicKeyFromRaw(compressedPublicKey(node.publicKey)));
}

/** Returns a node's dialable addresses, with its peer id appended. Skips invalid addresses. */
export function addressesOfNode(node: DirectoryNode, more: readonly string[] = []): Multiaddr[] {
  const id = peerIdOfNode(node).toString();
  return [...node.multiaddrs, ...more].slice(0, MAX_ADDRESSES).flatMap((text) => {
    try {
      return [multiaddr(dialAddress(text, id))];
    } catch {
      return [];
    }
  });
}

/** Maintains connections to registered nodes. It tries the registry's addresses first, then those that peers reported. */
export class Dialer {
  private readonly context: PeerContext;
  private readonly hints: (node: Address) => readonly string[];
  private readonly failures = new Map<Address, { times: number; nextAt: number }>();
  private readonly dialing = new Map<Address, Promise<void>>();

  constructor(context: PeerContext, hints: (node: Address) => readonly string[]) {
    this.context = context;
    this.hints = hints;
  }

  /** Dials some of the registered nodes that are not connected, chosen at random to spread connections evenly. */
  tick(libp2p: Libp2p, nowMs: number): void {
    const { directory, self, limits } = this.context;
    const connected = new Set(connectedPeers(libp2p).map(addressOfPeer));
    const nodes = directory.all().filter(({ node }) => node !== self);
    for (const { node } of nodes) if (connected.has(node)) this.failures.delete(node);
    const missing = nodes.filter(({ node }) => !connected.has(node));
    const free =
      Math.min(PARALLEL_DIALS, limits.dialedNodes - (nodes.length - missing.length)) - this.dialing.size;
    const due = missing.filter(({ node }) => (this.failures.get(node)?.nextAt ?? 0) <= nowMs);
    for (let count = 0; count < free && due.length > 0; count++) {
      const [node] = due.splice(Math.floor(Math.random() * due.length), 1);
      if (node !== undefined) void this.dial(libp2p, node).catch(() => undefined); // A failed dial is retried after a backoff.
    }
  }

  /** Connects to one node, or waits for the current attempt. */
  dial(libp2p: Libp2p, node: DirectoryNode, signal?: AbortSignal): Promise<void> {
    const running = this.dialing.get(node.node);
    if (running !== undefined) return running;
    const dial = this.connect(libp2p, node, signal).finally(() => this.dialing.delete(node.node));
    this.dialing.set(node.node, dial);
    return dial;
  }

  private async connect(libp2p: Libp2p, node: DirectoryNode, signal?: AbortSignal): Promise<void> {
    const timeout = AbortSignal.timeout(DIAL_TIMEOUT_MS);
    try {
      const addresses = addressesOfNode(node, this.hints(node.node));
      if (addresses.length === 0) throw new Error("no address that can be dialled");
      const connection = await libp2p.dial(addresses, {
        signal: signal === undefined ? timeout : AbortSignal.any([signal, timeout]),
      });
      this.failures.delete(node.node);
      this.context.log.debug(
        { node: node.node, address: connection.remoteAddr.toString() },
        "node-connected",
      );
    } catch (error) {
      const times = (this.failures.get(node.node)?.times ?? 0) + 1;
      const backoff =
        Math.min(MAX_BACKOFF_MS, FIRST_BACKOFF_MS * 2 ** (times - 1)) * (0.75 + Math.random() / 2);
      this.failures.set(node.node, { times, nextAt: Date.now() + backoff });
      this.context.count("dials_failed");
      this.context.log.debug({ node: node.node, times, reason: String(error) }, "node-dial-failed");
      const refusal = refusalIn(error);
      // This is no warning, because every node behind NAT publishes a private address.
      if (refusal !== undefined && times === 1)
        this.context.log.info({ node: node.node, reason: refusal.message }, "node-dial-refused");
      throw error;
    }
  }
}
