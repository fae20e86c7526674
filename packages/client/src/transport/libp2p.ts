import { keepGossiping, livenessOptions, withWholeWrites, YAMUX_OPTIONS } from "@dekuper/protocol";
import { type GossipSub, gossipsub } from "@libp2p/gossipsub";
import { identify } from "@libp2p/identify";
import type { Libp2p, Transport } from "@libp2p/interface";
import { noise } from "@libp2p/noise";
import { ping } from "@libp2p/ping";
import { yamux } from "@libp2p/yamux";
import { createLibp2p } from "libp2p";
import { browserCipher } from "./browser-cipher.ts";

const PING_INTERVAL_MS = 10_000;

export type ClientLibp2p = Libp2p<{ pubsub: GossipSub }>;

/** A libp2p transport factory, such as `webSockets()`. */
// biome-ignore lint/suspicious/noExplicitAny: each transport needs other components of libp2p
export type TransportFactory = (components: any) => Transport;

/** Starts a light libp2p peer that only dials. It has a temporary key and listens on no address. */
export async function createClientLibp2p(
  transports: readonly TransportFactory[],
  topic: string,
): Promise<ClientLibp2p> {
  const libp2p = await createLibp2p({
    addresses: { listen: [] },
    transports: [...transports],
    connectionEncrypters: [withWholeWrites(noise("document" in globalThis ? { crypto: browserCipher } : {}))],
    ...livenessOptions(yamux(YAMUX_OPTIONS), PING_INTERVAL_MS),
    // In browsers, libp2p refuses ws:// and private addresses by default, but nodes of a local network have no others.
    connectionGater: { denyDialMultiaddr: () => false },
    // An offer search may dial hundreds of registered nodes that are offline.
    connectionManager: { reconnectRetries: 0, maxConnections: 64, maxParallelDials: 512 },
    services: {
      identify: identify(),
      ping: ping(),
      pubsub: gossipsub({
        globalSignaturePolicy: "StrictSign",
        allowedTopics: [topic],
        emitSelf: false,
        fallbackToFloodsub: false,
        maxInboundDataLength: 64 * 1024,
        D: 2,
        Dlo: 1,
        Dhi: 4,
        Dout: 0,
        Dscore: 1,
      }),
    },
  });
  keepGossiping(libp2p, libp2p.services.pubsub);
  return libp2p;
}
