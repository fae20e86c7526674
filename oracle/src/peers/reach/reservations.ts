import { type DirectoryNode, MAX_RELAYS } from "@dekuper/protocol";
import type { Connection, PeerId } from "@libp2p/interface";
import type { Address } from "viem";
import type { PeerContext } from "../options.ts";
import { registeredNode } from "../remote.ts";
import { isPublic } from "./addresses.ts";

/** libp2p's store of relay reservations. It renews them, and drops a reservation when its connection closes. */
export interface ReservationStore {
  addRelay(relay: PeerId, type: "configured"): Promise<unknown>;
  hasReservation(relay: PeerId): boolean;
}

/** How long a lost relay stays in the offer. The relay may just be restarting, and changing the offer costs gas. */
const LOST_RELAY_GRACE_MS = 60_000;
/** Delay before retrying a relay that refused a reservation. It may not have seen this node's registration yet. */
const RESERVATION_RETRY_DELAY_MS = 10_000;

interface RelayCandidate extends DirectoryNode {
  readonly peer: PeerId;
}

/** Maintains reservations on other nodes' relays. */
export class RelayReservations {
  private readonly context: PeerContext;
  /** When this node last held a reservation on each chosen relay. */
  private readonly heldAt = new Map<Address, number>();
  private readonly refusedAt = new Map<Address, number>();

  constructor(context: PeerContext) {
    this.context = context;
  }

  get relays(): Address[] {
    return [...this.heldAt.keys()].sort();
  }

  /** Adopts the relays that the previous offer listed, unless some are already chosen. */
  resume(relays: readonly Address[]): void {
    if (this.heldAt.size === 0) for (const relay of relays) this.heldAt.set(relay, this.context.clock.now());
  }

  clear(): void {
    this.heldAt.clear();
  }

  /**
   * Renews lapsed reservations, and adds relays up to the limit. If no current relay carries files, one that does is
   * swapped in.
   */
  async tend(store: ReservationStore, connections: readonly Connection[]): Promise<void> {
    const { clock, log } = this.context;
    const candidates = this.candidatesAmong(connections);
    for (const candidate of candidates)
      if (this.heldAt.has(candidate.node)) await this.reserve(store, candidate);
    for (const [relay, at] of this.heldAt) {
      if (clock.now() - at < LOST_RELAY_GRACE_MS) continue;
      this.heldAt.delete(relay);
      log.info({ relay }, "relay-lost");
    }
    for (const candidate of candidates) {
      const held = candidates.filter(({ node }) => this.heldAt.has(node));
      const isFull = this.heldAt.size >= MAX_RELAYS;
      const worse =
        relaysFileTransfers(candidate) && !held.some(relaysFileTransfers) ? held.at(-1) : undefined;
      if (held.includes(candidate) || (isFull && worse === undefined)) continue;
      if (!(await this.reserve(store, candidate))) continue;
      if (isFull && worse !== undefined) this.heldAt.delete(worse.node);
      log.info({ relay: candidate.node }, "relay-found");
    }
  }

  /** Returns the directly reachable nodes that could act as relays, sorted by daily relay quota, largest first. */
  private candidatesAmong(connections: readonly Connection[]): RelayCandidate[] {
    const { directory, relay } = this.context;
    const found = connections.flatMap(({ direct, direction, remoteAddr, remotePeer: peer }) => {
      const node = registeredNode(peer, directory);
      if (node === undefined || node.relays !== undefined || !direct) return [];
      const isOpen = direction === "outbound" && isPublic(remoteAddr.toString());
      return isOpen || relay?.use === "always" ? [{ ...node, peer }] : [];
    });
    return found.sort((one, other) => (other.relayBytesPerDay ?? 0) - (one.relayBytesPerDay ?? 0));
  }

  private async reserve(store: ReservationStore, { node, peer }: RelayCandidate): Promise<boolean> {
    const { clock, log } = this.context;
    if (clock.now() - (this.refusedAt.get(node) ?? Number.NEGATIVE_INFINITY) < RESERVATION_RETRY_DELAY_MS)
      return false;
    try {
      if (!store.hasReservation(peer)) await store.addRelay(peer, "configured");
      this.heldAt.set(node, clock.now());
      return true;
    } catch (error) {
      this.refusedAt.set(node, clock.now());
      log.debug({ relay: node, reason: String(error) }, "relay-refused");
      return false;
    }
  }
}

const relaysFileTransfers = ({ relayBytesPerDay = 0 }: DirectoryNode) => relayBytesPerDay > 0;
