import { keepGossiping, YAMUX_OPTIONS } from "@dekuper/protocol";
import { circuitRelayServer, circuitRelayTransport } from "@libp2p/circuit-relay-v2";
import { dcutr } from "@libp2p/dcutr";
import type { GossipSub } from "@libp2p/gossipsub";
import { identify } from "@libp2p/identify";
import type { ConnectionGater, Libp2p } from "@libp2p/interface";
import { noise } from "@libp2p/noise";
import { ping } from "@libp2p/ping";
import { tcp } from "@libp2p/tcp";
import { webSockets } from "@libp2p/websockets";
import { yamux } from "@libp2p/yamux";
import { createLibp2p } from "libp2p";
import type { HeartbeatGossip } from "./gossip/heartbeats.ts";
import type { PeerContext } from "./options.ts";

/** Far above our own limits: libp2p's would refuse newcomers, while ours make room for them. */
const MAX_CONNECTIONS = 4096;
const MIB = 1024n * 1024n;

export type DekuperLibp2p = Libp2p<{ pubsub: GossipSub }>;

/** libp2p as Dekuper's daemon uses it: TCP, WebSockets for browsers, noise, yamux, gossipsub, a limited relay and DCUtR. */
export async function createDaemonLibp2p(
  options: PeerContext,
  parts: { gater: ConnectionGater; gossip: HeartbeatGossip },
): Promise<DekuperLibp2p> {
  const libp2p = await createLibp2p({
    start: false,
    privateKey: options.key,
    addresses: { listen: [...options.listen], appendAnnounce: [...(options.announce ?? [])] },
    transports: [
      tcp(),
      webSockets(),
      circuitRelayTransport({ maxInboundStopStreams: 64, maxOutboundStopStreams: 64 }),
    ],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux({ ...YAMUX_OPTIONS, maxInboundStreams: 256 })],
    connectionGater: parts.gater,
    connectionManager: {
      maxConnections: MAX_CONNECTIONS,
      maxIncomingPendingConnections: MAX_CONNECTIONS,
      inboundConnectionThreshold: Number.MAX_SAFE_INTEGER,
      inboundUpgradeTimeout: options.limits.handshakeMs,
      reconnectRetries: 0, // our dialer does it
      maxParallelDials: 16,
    },
    connectionMonitor: { pingInterval: 30_000 },
    services: {
      identify: identify({ maxInboundStreams: 4 }),
      ping: ping({ maxInboundStreams: 4 }),
      dcutr: dcutr(),
      relay: circuitRelayServer({
        maxInboundHopStreams: 64,
        maxOutboundStopStreams: 64,
        reservations: {
          maxReservations: 32,
          defaultDurationLimit: 10 * 60_000,
          defaultDataLimit: 64n * MIB,
        },
      }),
      pubsub: parts.gossip.service(),
    },
  });
  keepGossiping(libp2p, libp2p.services.pubsub);
  return libp2p;
}
