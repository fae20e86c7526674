import { DekuperError } from "../base/errors.ts";
import { limitGossipBatches } from "./gossip-batches.ts";

/** The part of a libp2p peer id that is used here. */
interface Libp2pPeerId {
  toString(): string;
}

/** The part of a libp2p connection that is used here. `limits` is set for relayed connections. */
interface Connection {
  readonly id: string;
  readonly remotePeer: Libp2pPeerId;
  readonly status: string;
  readonly direction: string;
  readonly remoteAddr: object;
  readonly limits?: object | undefined;
}

/** The part of libp2p that is used here. Declared here so that `protocol/` does not import libp2p. */
interface Libp2pHost {
  addEventListener(type: "connection:open", listener: (event: { readonly detail: Connection }) => void): void;
  addEventListener(
    type: "peer:identify",
    listener: (event: {
      readonly detail: { readonly protocols: string[]; readonly connection: Connection };
    }) => void,
  ): void;
  getConnections(peer?: Libp2pPeerId): readonly Connection[];
  readonly services?: object;
}

/** The part of libp2p's identify service that is used here. */
interface IdentifyService {
  identify(connection: Connection): Promise<unknown>;
}

/** The part of gossipsub that is used here. Its public type lacks these fields, so they are checked at run time. */
interface GossipsubInternals {
  /** The outbound gossip streams, by peer id. */
  readonly streamsOutbound: Map<string, { readonly rawStream: { readonly status: string } }>;
  addPeer(peer: Libp2pPeerId, direction: string, address: object): void;
  /** Opens a stream over the connection if gossipsub knows the peer but has no stream to it. Never throws. */
  createOutboundStream(peer: Libp2pPeerId, connection: Connection): Promise<void>;
  addEventListener(type: "gossipsub:heartbeat", listener: () => void): void;
}

/** How long to wait for gossipsub to open its stream, first after a peer is identified and then after each retry. */
const STREAM_OPEN_TIMEOUT_MS = { identified: 2_000, asked: 10_000 };
/** Twice the time after which libp2p gives up identifying a peer. */
const IDENTIFY_RETRY_MS = 10_000;

/**
 * Makes sure that connected peers receive each other's gossip. gossipsub 17.1 opens its stream to a peer only when a
 * connection opens. It opens streams one at a time, and each may take ten seconds. So at each gossipsub heartbeat, once a
 * second, this function repairs three cases.
 *
 * It identifies a peer again if that has failed. libp2p tries only once, and gossipsub never learns of an unidentified peer.
 *
 * It drops dead streams, which were opened just as their connection closed.
 *
 * It opens missing streams in parallel. A stream is missing if it closed by itself or with one of two connections, or if
 * it is still queued behind unresponsive peers.
 */
export function keepGossiping(libp2p: Libp2pHost, gossipsub: object): void {
  const router = asGossipsubInternals(gossipsub);
  limitGossipBatches(gossipsub);
  /** For each connection to a gossiping peer, the earliest time to reopen a missing stream, in Unix milliseconds. */
  const askFrom = new WeakMap<Connection, number>();
  /** For each direct connection to an unidentified peer, the time of the next attempt. */
  const identifyAt = new WeakMap<Connection, number>();
  const { identify } = (libp2p.services ?? {}) as { readonly identify?: IdentifyService };

  libp2p.addEventListener("connection:open", ({ detail: connection }) => {
    const { id, remotePeer, limits } = connection;
    if (limits === undefined) identifyAt.set(connection, Date.now() + IDENTIFY_RETRY_MS);
    const others = libp2p.getConnections(remotePeer).filter((connection) => connection.id !== id);
    // If the peer has no other open connection, any existing stream is dead, even if its status does not say so yet.
    if (!others.some(isOpen)) router.streamsOutbound.delete(remotePeer.toString());
  });
  libp2p.addEventListener("peer:identify", ({ detail: { protocols, connection } }) => {
    identifyAt.delete(connection);
    if (connection.limits !== undefined) return; // gossipsub does not use relayed connections
    if (protocols.some((protocol) => protocol.startsWith("/meshsub/")))
      askFrom.set(connection, Date.now() + STREAM_OPEN_TIMEOUT_MS.identified);
  });
  router.addEventListener("gossipsub:heartbeat", () => {
    for (const [peer, { rawStream }] of router.streamsOutbound)
      if (!isOpen(rawStream)) router.streamsOutbound.delete(peer);
    const now = Date.now();
    for (const connection of libp2p.getConnections()) {
      if ((identifyAt.get(connection) ?? Number.POSITIVE_INFINITY) <= now) {
        identifyAt.set(connection, now + IDENTIFY_RETRY_MS);
        identify?.identify(connection).catch(() => undefined); // a later heartbeat tries again
      }
      const from = askFrom.get(connection);
      if (from === undefined || from > now || !isOpen(connection)) continue;
      if (router.streamsOutbound.has(connection.remotePeer.toString())) continue;
      askFrom.set(connection, now + STREAM_OPEN_TIMEOUT_MS.asked);
      router.addPeer(connection.remotePeer, connection.direction, connection.remoteAddr);
      void router.createOutboundStream(connection.remotePeer, connection);
    }
  });
}

const isOpen = ({ status }: { readonly status: string }) => status === "open";

function asGossipsubInternals(gossipsub: object): GossipsubInternals {
  const { streamsOutbound, addPeer, createOutboundStream } = gossipsub as Partial<GossipsubInternals>;
  const isKnown = streamsOutbound instanceof Map && [addPeer, createOutboundStream].every(isFunction);
  if (isKnown) return gossipsub as GossipsubInternals;
  throw new DekuperError("INTERNAL", "This version of gossipsub stores its streams differently from 17.1.");
}

const isFunction = (value: unknown) => typeof value === "function";
