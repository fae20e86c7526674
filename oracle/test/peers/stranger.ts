import {
  ask,
  type ChannelKind,
  channelName,
  encodeFrame,
  FramedStream,
  linkTypedData,
  peerExchangeName,
  type RequestOf,
} from "@dekuper/protocol";
import { privateKeyFromRaw } from "@libp2p/crypto/keys";
import { gossipsub } from "@libp2p/gossipsub";
import { identify } from "@libp2p/identify";
import { noise } from "@libp2p/noise";
import { tcp } from "@libp2p/tcp";
import { yamux } from "@libp2p/yamux";
import { multiaddr } from "@multiformats/multiaddr";
import { createLibp2p } from "libp2p";
import { type Hex, hexToBytes, type LocalAccount } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { deployment, eventually, PATIENT_MS, started, type TestNode } from "./network.ts";

type Channel = ChannelKind | "peers";

/** A peer that can send any bytes on any protocol, with any key. */
export type Stranger = Awaited<ReturnType<typeof startStranger>>;

/** With a registered node's key it is that node, as far as anybody can tell. `host`: the loopback address that it dials from. */
export async function startStranger(key: Hex = generatePrivateKey(), host?: string) {
  const libp2p = await createLibp2p({
    privateKey: privateKeyFromRaw(hexToBytes(key)),
    // Node's sockets take the address to dial from, though libp2p's type does not say so.
    transports: [tcp(host === undefined ? {} : { dialOpts: { localAddress: host } as object })],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionManager: { reconnectRetries: 0, addressDialTimeout: PATIENT_MS },
    connectionMonitor: { enabled: false },
    services: {
      identify: identify(),
      pubsub: gossipsub({
        allowPublishToZeroTopicPeers: true,
        scoreParams: {},
        D: 0,
        Dlo: 0,
        Dhi: 0,
        Dscore: 0,
        Dout: 0,
      }),
    },
  });
  started.push(libp2p);
  const addressOf = (to: TestNode) =>
    multiaddr(to.peer.multiaddrs.find((text) => !text.includes("/ws")) ?? "");
  const raw = (to: TestNode, channel: Channel, of = deployment) =>
    libp2p.dialProtocol(
      addressOf(to),
      channel === "peers" ? peerExchangeName(of) : channelName(channel, of),
      {
        signal: AbortSignal.timeout(PATIENT_MS),
        maxOutboundStreams: 10_000,
      },
    );
  const open = async (to: TestNode, channel: Channel) =>
    new FramedStream(await raw(to, channel), { idleMs: 20_000 });
  const request = async <Kind extends ChannelKind>(to: TestNode, kind: Kind, asked: RequestOf<Kind>) => {
    const stream = await open(to, kind);
    try {
      return await ask(stream, kind, asked);
    } finally {
      stream.abort(new Error("done"));
    }
  };
  return {
    libp2p,
    raw,
    open,
    ask: request,
    connect: async (to: TestNode) => {
      await libp2p.dial(addressOf(to), { signal: AbortSignal.timeout(PATIENT_MS) });
    },
    /** Waits until a node gets what this peer sends on a topic. gossipsub drops messages while it has no stream of its own. */
    untilHeardBy: ({ peer }: TestNode, topic: string) => {
      const { pubsub } = libp2p.services;
      const { streamsOutbound } = pubsub as unknown as { streamsOutbound: ReadonlyMap<string, unknown> };
      return eventually(
        "the node listens",
        () =>
          pubsub.getSubscribers(topic).map(String).includes(peer.peerId) && streamsOutbound.has(peer.peerId),
      );
    },
    /** Links this peer to a consumer. */
    hello: async (to: TestNode, consumer: LocalAccount) => {
      const signature = await consumer.signTypedData(linkTypedData(deployment, libp2p.peerId.toString()));
      await request(to, "hello", { consumer: consumer.address, signature });
    },
    /** Sends a header as it is, and reads the answer's. */
    say: async (to: TestNode, channel: Channel, header: unknown) => {
      const stream = await open(to, channel);
      try {
        await stream.write(encodeFrame(bytesOf(header)));
        const frame = await stream.readFrame(64 * 1024);
        return frame === undefined ? undefined : JSON.parse(Buffer.from(frame).toString());
      } finally {
        stream.abort(new Error("done"));
      }
    },
  };
}

/** Starts a client that is linked to a consumer with money. */
export async function aCustomer(node: TestNode) {
  const consumer = privateKeyToAccount(generatePrivateKey());
  node.customers.add(consumer.address);
  const client = await startStranger();
  await client.hello(node, consumer);
  return { ...client, consumer };
}

function bytesOf(header: unknown): Uint8Array {
  return header instanceof Uint8Array ? header : Buffer.from(JSON.stringify(header));
}
