import { DekuperError } from "../base/errors.ts";

/** The part of a libp2p peer id that is used here. */
interface Peer {
  toString(): string;
}

/** The part of a libp2p connection that is used here. `limits` is set for relayed connections. */
interface Connection {
  readonly id: string;
  readonly remotePeer: Peer;
  readonly status: string;
  readonly direction: string;
  readonly remoteAddr: object;
  readonly limits?: object | undefined;
}

/** The part of libp2p that is used here. Declared here so that `protocol/` does not import libp2p. */
interface Host {
  addEventListener(type: "connection:open", listener: (event: { readonly detail: Connection }) => void): void;
  addEventListener(
    type: "peer:identify",
    listener: (event: {
      readonly detail: { readonly protocols: string[]; readonly connection: Connection };
    }) => void,
  ): void;
  getConnections(peer?: Peer): readonly Connection[];
}

/** The part of gossipsub that is used here. Its public type lacks these fields, so they are checked at run time. */
interface Router {
  /** Streams that it writes to, by peer id. */
  readonly streamsOutbound: Map<string, { readonly rawStream: { readonly status: string } }>;
  addPeer(peer: Peer, direction: string, address: object): void;
  /** Opens a stream over the connection if gossipsub knows the peer but has no stream to it. Never throws. */
  createOutboundStream(peer: Peer, connection: Connection): Promise<void>;
  addEventListener(type: "gossipsub:heartbeat", listener: () => void): void;
}

/** Time for gossipsub to open its stream after a peer was identified or it was asked again, in milliseconds. */
const PATIENCE_MS = { identified: 2_000, asked: 10_000 };

/**
 * Makes sure that connected peers hear each other. gossipsub 17.1 opens its stream to a peer only when a
 * connection opens. It opens one stream after another, and each may take ten seconds. So this class repairs
 * two cases:
 * - It forgets dead streams. A stream is dead if it was opened just when its connection ended.
 * - It opens missing streams in parallel. A stream is missing if it ended alone or with one of two
 * connections, or if it is still waiting behind peers that do not answer.
 *
 * It checks at each heartbeat of gossipsub, once a second.
 */
export function keepGossiping(libp2p: Host, gossipsub: object): void {
  const router = asRouter(gossipsub);
  /** Time at which to ask for a missing stream, in milliseconds, for each connection to a peer that gossips. */
  const askFrom = new WeakMap<Connection, number>();

  libp2p.addEventListener("connection:open", ({ detail: { id, remotePeer } }) => {
    const others = libp2p.getConnections(remotePeer).filter((connection) => connection.id !== id);
    // Its connection is gone, so the stream is dead even if it does not know yet.
    if (!others.some(isOpen)) router.streamsOutbound.delete(remotePeer.toString());
  });
  libp2p.addEventListener("peer:identify", ({ detail: { protocols, connection } }) => {
    if (connection.limits !== undefined) return; // gossipsub uses no relay
    if (protocols.some((protocol) => protocol.startsWith("/meshsub/")))
      askFrom.set(connection, Date.now() + PATIENCE_MS.identified);
  });
  router.addEventListener("gossipsub:heartbeat", () => {
    for (const [peer, { rawStream }] of router.streamsOutbound)
      if (!isOpen(rawStream)) router.streamsOutbound.delete(peer);
    const now = Date.now();
    for (const connection of libp2p.getConnections()) {
      const from = askFrom.get(connection);
      if (from === undefined || from > now || !isOpen(connection)) continue;
      if (router.streamsOutbound.has(connection.remotePeer.toString())) continue;
      askFrom.set(connection, now + PATIENCE_MS.asked);
      router.addPeer(connection.remotePeer, connection.direction, connection.remoteAddr);
      void router.createOutboundStream(connection.remotePeer, connection);
    }
  });
}

const isOpen = ({ status }: { readonly status: string }) => status === "open";

function asRouter(gossipsub: object): Router {
  const { streamsOutbound, addPeer, createOutboundStream } = gossipsub as Partial<Router>;
  const isKnown = streamsOutbound instanceof Map && [addPeer, createOutboundStream].every(isFunction);
  if (isKnown) return gossipsub as Router;
  throw new DekuperError("INTERNAL", "This version of gossipsub stores its streams differently from 17.1.");
}

const isFunction = (value: unknown) => typeof value === "function";
