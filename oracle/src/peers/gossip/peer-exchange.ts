import {
  addressSchema,
  canonicalJson,
  DekuperError,
  type DirectoryNode,
  FramedStream,
  type PeerDirectory,
  parseJson,
  peerExchangeName,
} from "@dekuper/protocol";
import type { Libp2p, Stream } from "@libp2p/interface";
import { type Address, bytesToHex, type Hex, hexToBytes } from "viem";
import { z } from "zod";
import type { IncomingCall } from "../call.ts";
import { peerIdOfNode } from "../dialer.ts";
import type { PeerContext } from "../options.ts";
import { connectedPeers, registeredNode } from "../remote.ts";
import type { HeartbeatGossip } from "./heartbeats.ts";
import { isSignedBy, type SignedHeartbeat } from "./signed-heartbeat.ts";

const MAX_PEERS = 32;
const MAX_ADDRESSES = 4;
const MAX_RESPONSE_BYTES = 32 * 1024;
const REQUEST_TIMEOUT_MS = 5_000;
/** How long to cache the connected nodes' addresses, in milliseconds. */
const PEER_LIST_TTL_MS = 3_000;

const hexBytesSchema = (most: number) =>
  z
    .string()
    .max(2 + 2 * most)
    .regex(/^0x(?:[0-9a-f]{2})*$/) as unknown as z.ZodType<Hex>;

const signedHeartbeatSchema = z
  .object({
    data: hexBytesSchema(1024),
    sequenceNumber: z.string().regex(/^[0-9]{1,20}$/),
    signature: hexBytesSchema(128),
  })
  .transform(
    ({ data, sequenceNumber, signature }): SignedHeartbeat => ({
      data: hexToBytes(data),
      sequenceNumber: BigInt(sequenceNumber),
      signature: hexToBytes(signature),
    }),
  );

/** A request for a node's peers, and for a heartbeat signed with the caller's key. It carries the caller's latest heartbeat. */
const requestSchema = z.object({ heartbeat: signedHeartbeatSchema.optional() });
const responseSchema = z.object({
  peers: z
    .array(z.object({ node: addressSchema, multiaddrs: z.array(z.string().max(256)).max(MAX_ADDRESSES) }))
    .max(MAX_PEERS),
  heartbeat: signedHeartbeatSchema.optional(),
});

type PeersResponse = z.output<typeof responseSchema>;

/**
 * Implements the `peers` request, which only registered nodes may send. The response lists other nodes' current addresses,
 * because those in the registry may be outdated.
 *
 * It also includes the latest heartbeat signed with the caller's key, preferably by a different daemon, so that two
 * daemons with the same key discover each other. Gossip cannot do this, because it never sends a message back to the peer
 * id that it came from.
 */
export class PeerExchange {
  private readonly context: PeerContext;
  readonly hints: AddressHints;
  private readonly gossip: HeartbeatGossip;
  private seen: { readonly at: number; readonly peers: PeersResponse["peers"] } | undefined;

  constructor(context: PeerContext, gossip: HeartbeatGossip) {
    this.context = context;
    this.gossip = gossip;
    this.hints = new AddressHints(context.directory);
  }

  /** Handles another node's `peers` request. */
  async serve(libp2p: Libp2p, frame: Uint8Array, { peer, stream }: IncomingCall): Promise<void> {
    const asking = registeredNode(peer, this.context.directory);
    if (asking === undefined) throw new DekuperError("NOT_ALLOWED", "Only registered nodes ask for others.");
    const request = requestSchema.safeParse(parseJson(frame, "peers request"));
    if (!request.success) throw new DekuperError("MESSAGE_INVALID", "The peers request is not valid.");
    const own = request.data.heartbeat;
    if (own !== undefined) await this.gossip.instances.take(peer, own);
    const heartbeat = this.gossip.instances.tell(asking.node, own);
    const peers = (await this.peersSeen(libp2p)).filter(({ node }) => node !== asking.node);
    const answer = {
      peers: peers.slice(0, MAX_PEERS),
      ...(heartbeat === undefined ? {} : { heartbeat: heartbeatToJson(heartbeat) }),
    };
    await stream.writeFrame(canonicalJson(answer));
  }

  /** Sends a `peers` request to one of these connected nodes, chosen at random. */
  async ask(libp2p: Libp2p, nodes: readonly DirectoryNode[]): Promise<void> {
    const node = nodes[Math.floor(Math.random() * nodes.length)];
    if (node === undefined) return;
    try {
      const channel = peerExchangeName(this.context.deployment);
      const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
      const stream = await libp2p.dialProtocol(peerIdOfNode(node), channel, { signal });
      const answer = await requestPeers(stream, await this.gossip.ownHeartbeat());
      this.hints.learn(answer);
      if (answer.heartbeat && (await isSignedBy(libp2p.peerId, this.gossip.topic, answer.heartbeat)))
        this.gossip.seeOwn(answer.heartbeat.data);
    } catch (error) {
      this.context.log.debug({ node: node.node, reason: String(error) }, "peer-exchange-failed");
    }
  }

  /** Returns the addresses that connected nodes have reported for themselves. The result is cached for a few seconds. */
  private async peersSeen(libp2p: Libp2p): Promise<PeersResponse["peers"]> {
    const now = performance.now();
    if (this.seen !== undefined && now - this.seen.at < PEER_LIST_TTL_MS) return this.seen.peers;
    const peers: { node: Address; multiaddrs: string[] }[] = [];
    for (const peer of connectedPeers(libp2p)) {
      const node = registeredNode(peer, this.context.directory)?.node;
      if (node === undefined) continue;
      const known = await libp2p.peerStore.get(peer).catch(() => undefined);
      const multiaddrs = (known?.addresses ?? [])
        .map(({ multiaddr }) => multiaddr.toString())
        .filter((text) => text.length <= 256)
        .slice(0, MAX_ADDRESSES);
      if (multiaddrs.length > 0) peers.push({ node, multiaddrs });
    }
    this.seen = { at: now, peers };
    return peers;
  }
}

export function heartbeatToJson({ data, sequenceNumber, signature }: SignedHeartbeat) {
  return {
    data: bytesToHex(data),
    sequenceNumber: sequenceNumber.toString(),
    signature: bytesToHex(signature),
  };
}

async function requestPeers(raw: Stream, own: SignedHeartbeat | undefined): Promise<PeersResponse> {
  const stream = new FramedStream(raw, { idleMs: REQUEST_TIMEOUT_MS });
  try {
    await stream.writeFrame(canonicalJson(own === undefined ? {} : { heartbeat: heartbeatToJson(own) }));
    await stream.end();
    const frame = await stream.readFrame(MAX_RESPONSE_BYTES);
    if (frame === undefined) throw new DekuperError("PEER_UNREACHABLE", "The node ended without an answer.");
    return responseSchema.parse(parseJson(frame, "peers answer"));
  } finally {
    stream.abort(new Error("done"));
  }
}

/** Addresses of registered nodes that other nodes reported. Those in the registry are tried first. */
export class AddressHints {
  private readonly directory: PeerDirectory;
  private readonly hints = new Map<Address, readonly string[]>();

  constructor(directory: PeerDirectory) {
    this.directory = directory;
  }

  of(node: Address): readonly string[] {
    return this.hints.get(node) ?? [];
  }

  learn(answer: PeersResponse): void {
    for (const { node, multiaddrs } of answer.peers)
      if (this.directory.find(node) !== undefined) this.hints.set(node, multiaddrs);
    for (const node of this.hints.keys())
      if (this.directory.find(node) === undefined) this.hints.delete(node);
  }
}
