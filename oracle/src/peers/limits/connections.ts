import type { ConnectionGater, MultiaddrConnection, PeerId } from "@libp2p/interface";
import type { IncrementPeerCounter, PeerContext } from "../options.ts";
import { connectionSourceOf } from "../remote.ts";
import type { PoolSlot } from "./places.ts";
import type { PoolsByTrustLevel, TrustLevel } from "./pools.ts";
import { TokenBuckets } from "./token-buckets.ts";

/** Returns a peer's trust level, and the account or host that its usage is counted against. */
export type PeerClassifier = (
  peer: PeerId,
  host: string,
) => { readonly standing: TrustLevel; readonly owner: string };

/**
 * Limits inbound connections. At the limit, a new connection evicts the one that has been idle longest. (In Akash support
 * issue 659, one tenant's 120,000 connections took a provider offline.)
 */
export class ConnectionLimits {
  private readonly pools: PoolsByTrustLevel;
  private readonly rank: PeerClassifier;
  private readonly count: IncrementPeerCounter;
  private readonly newcomers: TokenBuckets;
  private readonly held = new Map<
    MultiaddrConnection,
    { readonly place: PoolSlot; readonly peer?: PeerId }
  >();

  constructor({ limits, count }: PeerContext, pools: PoolsByTrustLevel, rank: PeerClassifier) {
    this.pools = pools;
    this.rank = rank;
    this.count = count;
    this.newcomers = new TokenBuckets(limits.newConnections);
  }

  gater(): ConnectionGater {
    return {
      denyInboundConnection: (raw) => !this.admit(raw),
      denyInboundEncryptedConnection: (peer, raw) => {
        if (this.held.has(raw)) this.hold(raw, peer); // Otherwise the connection has already closed.
        return false;
      },
      denyInboundRelayReservation: (peer) => this.rank(peer, "").standing !== "node",
      denyOutboundRelayedConnection: (_from, to) => this.rank(to, "").standing !== "node",
    };
  }

  /** Moves a peer's connections to the pool for its new trust level. */
  regrade(peer: PeerId): void {
    for (const [raw, { peer: known }] of [...this.held])
      if (known?.equals(peer) === true) this.hold(raw, peer);
  }

  /** Marks a peer's connections as in use. */
  touch(peer: PeerId): void {
    for (const { place, peer: known } of this.held.values()) if (known?.equals(peer) === true) place.touch();
  }

  private admit(raw: MultiaddrConnection): boolean {
    if (this.newcomers.take(connectionSourceOf(raw.remoteAddr)) === undefined) {
      this.count("connections_refused");
      return false;
    }
    raw.addEventListener("close", () => {
      this.held.get(raw)?.place.leave();
      this.held.delete(raw);
    });
    this.hold(raw);
    return true;
  }

  private hold(raw: MultiaddrConnection, peer?: PeerId): void {
    const host = connectionSourceOf(raw.remoteAddr);
    const { standing, owner } =
      peer === undefined ? { standing: "stranger" as const, owner: host } : this.rank(peer, host);
    this.held.get(raw)?.place.leave();
    const place = this.pools[standing].connections.take(owner, () => {
      this.count("connections_evicted");
      raw.abort(new Error("The node closed this connection to make room for another one."));
    });
    this.held.set(raw, peer === undefined ? { place } : { place, peer });
  }
}
