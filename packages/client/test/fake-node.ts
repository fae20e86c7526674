import {
  type AnswerOf,
  addressOfPublicKey,
  type ChannelKind,
  channelName,
  channels,
  DekuperError,
  type Digest,
  decodeRequest,
  digestOf,
  encodeAnswer,
  encodeFailure,
  encodeHeartbeat,
  FramedStream,
  heartbeatTopic,
  linkSigner,
  type Network,
  PROTOCOL,
  type RequestOf,
  requestBytesOf,
} from "@dekuper/protocol";
import { privateKeyFromRaw } from "@libp2p/crypto/keys";
import { gossipsub } from "@libp2p/gossipsub";
import { identify } from "@libp2p/identify";
import { noise } from "@libp2p/noise";
import { tcp } from "@libp2p/tcp";
import { yamux } from "@libp2p/yamux";
import { createLibp2p } from "libp2p";
import type { Address } from "viem";
import type { UnaryRequestKind } from "../src/transport/connections.ts";

/** The answers of a test's node. Other requests get `WRONG_STATE`. */
export type FakeAnswers = {
  [Kind in UnaryRequestKind]?: (
    request: RequestOf<Kind>,
    consumer: Address | undefined,
  ) => Promise<AnswerOf<Kind>>;
};

/** A node with the answers of a test, over real libp2p on loopback. */
export type FakeNode = Awaited<ReturnType<typeof startFakeNode>>;

const emptyLog = () => ({ bytes: new Uint8Array() as Uint8Array, isEnded: false, gap: [] as number[] });

export async function startFakeNode(network: Network, secret: Uint8Array) {
  const libp2p = await createLibp2p({
    privateKey: privateKeyFromRaw(secret),
    addresses: { listen: ["/ip4/127.0.0.1/tcp/0"] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    // Like a real node. By default, libp2p refuses a host's sixth connection within a second.
    connectionManager: { inboundConnectionThreshold: Number.MAX_SAFE_INTEGER },
    services: {
      identify: identify(),
      // Each test's client has the same address, for which gossipsub would ignore all after the thirteenth.
      pubsub: gossipsub({ allowPublishToZeroTopicPeers: true, scoreParams: { IPColocationFactorWeight: 0 } }),
    },
  });
  const consumers = new Map<string, Address>();
  const node = {
    multiaddrs: libp2p.getMultiaddrs().map((address) => address.toString().replace(/\/p2p\/.*$/, "")),
    answers: {} as FakeAnswers,
    /** Sealed parts. */
    parts: new Map<Digest, Uint8Array>(),
    /** The first worker's log; it grows while a test runs. `isEnded`: no more follows. `gap`: bytes from here to there are left out. */
    log: emptyLog(),
    /** Number of requests that arrived, by kind. */
    asked: [] as ChannelKind[],
    /** Numbers of bytes after which the next transfers break off, one for each. */
    cuts: [] as number[],
    /** Tells the market that the node is alive. */
    sendHeartbeat: async (seq: number) => {
      const node = addressOfPublicKey(libp2p.peerId.publicKey?.raw ?? new Uint8Array());
      const heartbeat = { version: 1, node, instanceId: "ab".repeat(16), seq, issuedAt: Date.now() } as const;
      const data = encodeHeartbeat({ ...heartbeat, protocol: PROTOCOL, freeGpus: 3, leases: 0 });
      await libp2p.services.pubsub.publish(heartbeatTopic(network.deployment), data);
    },
    /** Breaks all connections, like a failing network. */
    disconnect: async () => {
      for (const connection of libp2p.getConnections()) await connection.close();
    },
    /** Forgets all that a test has set or sent, and ends the log for those who still follow it. */
    reset: (): void => {
      node.log.isEnded = true;
      node.parts.clear();
      Object.assign(node, { answers: {}, log: emptyLog(), asked: [], cuts: [] });
    },
    stop: async (): Promise<void> => {
      node.log.isEnded = true;
      await libp2p.stop();
    },
  };

  const streams: Partial<Record<ChannelKind, (stream: FramedStream, request: never) => Promise<void>>> = {
    logs: async (stream, { offset, rank }: RequestOf<"logs">) => {
      if (rank > 0) throw new DekuperError("NOT_FOUND", "There is one log.");
      const { log } = node;
      const [gap = Number.POSITIVE_INFINITY, next = 0] = log.gap;
      const begin = offset >= gap && offset < next ? next : offset;
      const end = begin < gap ? gap : Number.POSITIVE_INFINITY;
      await stream.writeFrame(encodeAnswer("logs", { offset: begin }));
      const cut = node.cuts.shift();
      for (let at = begin; ;) {
        const bytes = log.bytes.subarray(at, cut === undefined ? end : begin + cut);
        if (bytes.length > 0) await stream.writeFrame(bytes);
        at += bytes.length;
        if (cut !== undefined) throw new Error("cut");
        if (at === end || (log.isEnded && at >= log.bytes.length)) return stream.writeFrame(new Uint8Array());
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
    },
    get: async (stream, { digest }: RequestOf<"get">) => {
      const part = node.parts.get(digest);
      if (part === undefined) throw new DekuperError("BLOB_NOT_FOUND", "There is no such part.");
      await stream.writeFrame(encodeAnswer("get", { size: part.length }));
      const cut = node.cuts.shift();
      await stream.write(part.subarray(0, cut));
      if (cut !== undefined) throw new Error("cut");
    },
    put: async (stream, { digest, size }: RequestOf<"put">) => {
      const isThere = node.parts.has(digest);
      await stream.writeFrame(encodeAnswer("put", { isThere }));
      if (isThere) return;
      const cut = node.cuts.shift();
      const part = Uint8Array.from(await stream.whole(cut ?? size));
      if (cut !== undefined) throw new Error("cut");
      if (digestOf(part) !== digest)
        throw new DekuperError("BLOB_CORRUPT", "The bytes are not the named ones.");
      node.parts.set(digest, part);
      await stream.writeFrame(encodeAnswer("put", { isThere: true }));
    },
  };

  const serve = async (kind: ChannelKind, stream: FramedStream, peerId: string): Promise<void> => {
    const frame = await stream.readFrame(requestBytesOf(kind));
    if (frame === undefined) return;
    const request = decodeRequest(kind, frame);
    node.asked.push(kind);
    const consumer = consumers.get(peerId);
    if (kind === "hello") {
      const { consumer: claimed, signature } = request as RequestOf<"hello">;
      if ((await linkSigner(network.deployment, peerId, signature)) !== claimed)
        throw new DekuperError("NOT_ALLOWED", "The link's signature is another's.");
      consumers.set(peerId, claimed);
      return stream.writeFrame(encodeAnswer("hello", {}));
    }
    const streaming = streams[kind];
    if (streaming !== undefined) return streaming(stream, request as never);
    const answer = node.answers[kind as UnaryRequestKind];
    if (answer === undefined) throw new DekuperError("WRONG_STATE", `This node answers no ${kind}.`);
    await stream.writeFrame(encodeAnswer(kind, (await answer(request as never, consumer)) as never));
  };

  for (const kind of Object.keys(channels) as ChannelKind[]) {
    await libp2p.handle(channelName(kind, network.deployment), async (raw, connection) => {
      const stream = new FramedStream(raw, { idleMs: 60_000 });
      const peerId = connection.remotePeer.toString();
      await serve(kind, stream, peerId).catch(async (error: unknown) => {
        if (error instanceof DekuperError)
          await stream.writeFrame(encodeFailure(error)).catch(() => undefined);
        else stream.abort(error as Error);
      });
      await stream.end().catch(() => undefined);
    });
  }
  return node;
}
