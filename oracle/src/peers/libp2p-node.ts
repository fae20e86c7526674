import { keepGossiping, livenessOptions, withWholeWrites, YAMUX_OPTIONS } from "@dekuper/protocol";
import {
  type CircuitRelayServerComponents,
  type CircuitRelayTransportComponents,
  circuitRelayServer,
  circuitRelayTransport,
} from "@libp2p/circuit-relay-v2";
import { dcutr } from "@libp2p/dcutr";
import type { GossipSub } from "@libp2p/gossipsub";
import { identify } from "@libp2p/identify";
import type { Connection, ConnectionGater, Libp2p, Stream, Transport } from "@libp2p/interface";
import { noise } from "@libp2p/noise";
import { ping } from "@libp2p/ping";
import { tcp } from "@libp2p/tcp";
import { yamux } from "@libp2p/yamux";
import { createLibp2p } from "libp2p";
import type { HeartbeatGossip } from "./gossip/heartbeats.ts";
import { guarded, pinnedWebSockets } from "./guard/transports.ts";
import type { PeerContext } from "./options.ts";
import type { ReservationStore } from "./reach/reservations.ts";
import type { TlsCertificate } from "./reach/tls-certificate.ts";
import { webRtcTransports } from "./reach/webrtc.ts";

/** Set far above the daemon's own limits, because libp2p would refuse new connections where the daemon evicts idle ones. */
const MAX_CONNECTIONS = 4096;
const PING_INTERVAL_MS = 30_000;
/** These nominal limits only make libp2p mark a connection as relayed. `RelayMeter` enforces the real ones. */
const NOMINAL_RELAY_LIMITS = { defaultDurationLimit: 24 * 3_600_000, defaultDataLimit: 2n ** 50n };
/** A stream is reset when this much data is buffered, because libp2p's relay applies no backpressure to the sender. */
const MAX_UNSENT_BYTES = 32 * 2 ** 20;

export type DekuperLibp2p = Libp2p<{ pubsub: GossipSub }>;

export interface DaemonLibp2p {
  readonly libp2p: DekuperLibp2p;
  readonly reservations: ReservationStore;
  /**
   * Returns the addresses that the node listens on. libp2p's own list omits public addresses until AutoNAT confirms them,
   * which a small market has too few peers to do.
   */
  listening(): string[];
  /** Enables TLS on the WebSocket ports, alongside plain connections. */
  useCertificate(certificate: TlsCertificate): void;
}

interface DaemonLibp2pDeps {
  readonly gater: ConnectionGater;
  readonly gossip: HeartbeatGossip;
  /** Called with each stream on which a peer asks this node to relay. */
  readonly onCircuit: (stream: Stream, connection: Connection) => void;
}

/** Creates the daemon's libp2p instance: TCP, WebSockets, WebRTC, noise, yamux, gossipsub, a metered relay and hole punching. */
export async function createDaemonLibp2p(
  options: PeerContext,
  parts: DaemonLibp2pDeps,
): Promise<DaemonLibp2p> {
  const webRtc = await webRtcTransports(options);
  const listen = options.listen.filter((address) => webRtc.length > 0 || !address.includes("/webrtc"));
  const inner = Promise.withResolvers<Omit<DaemonLibp2p, "libp2p">>();
  const circuits = (components: CircuitRelayTransportComponents) => {
    const transport = circuitRelayTransport({ maxInboundStopStreams: 64, maxOutboundStopStreams: 64 })(
      components,
    );
    inner.resolve({
      reservations: (transport as Transport & { reservationStore: ReservationStore }).reservationStore,
      listening: () => components.transportManager.getAddrs().map(String),
      useCertificate: (detail) => void components.events.safeDispatchEvent("certificate:renew", { detail }),
    });
    return transport;
  };
  const streamOptions = { ...YAMUX_OPTIONS.streamOptions, maxWriteBufferLength: MAX_UNSENT_BYTES };
  const libp2p = await createLibp2p({
    start: false,
    privateKey: options.key,
    addresses: { listen, appendAnnounce: [...(options.announce ?? [])] },
    transports: [
      guarded(tcp(), options.dialPolicy),
      guarded(pinnedWebSockets, options.dialPolicy),
      ...webRtc,
      circuits,
    ],
    connectionEncrypters: [withWholeWrites(noise())],
    ...livenessOptions(yamux({ streamOptions, maxInboundStreams: 256 }), PING_INTERVAL_MS),
    connectionGater: parts.gater,
    connectionManager: {
      maxConnections: MAX_CONNECTIONS,
      maxIncomingPendingConnections: MAX_CONNECTIONS,
      inboundConnectionThreshold: Number.MAX_SAFE_INTEGER,
      inboundUpgradeTimeout: options.limits.handshakeMs,
      reconnectRetries: 0, // `Dialer` handles reconnection.
      maxParallelDials: 16,
    },
    services: {
      identify: identify({ maxInboundStreams: 4 }),
      ping: ping({ maxInboundStreams: 4 }),
      dcutr: dcutr(),
      relay: (components: CircuitRelayServerComponents) =>
        circuitRelayServer({
          maxInboundHopStreams: 64,
          maxOutboundStopStreams: 64,
          reservations: { maxReservations: 32, ...NOMINAL_RELAY_LIMITS },
        })(withStreamObserver(components, parts.onCircuit)),
      pubsub: parts.gossip.service(),
    },
  });
  keepGossiping(libp2p, libp2p.services.pubsub);
  return { libp2p, ...(await inner.promise) };
}

/**
 * Passes each relay stream to `watch` before its handler. The middleware of libp2p 3.3 is unsuitable, because every stream
 * adds another call of the handler.
 */
function withStreamObserver(
  components: CircuitRelayServerComponents,
  watch: DaemonLibp2pDeps["onCircuit"],
): CircuitRelayServerComponents {
  const { registrar } = components;
  const value: Pick<typeof registrar, "handle" | "unhandle"> = {
    handle: (protocol, handler, options) =>
      registrar.handle(
        protocol,
        (stream, connection) => {
          watch(stream, connection);
          return handler(stream, connection);
        },
        options,
      ),
    unhandle: (protocol) => registrar.unhandle(protocol),
  };
  return Object.create(components, { registrar: { value } });
}
