/**
 * The daemon's peer-to-peer layer, through which clients and other nodes talk to it. It combines the request server,
 * connection limits, heartbeat gossip, dialing and NAT traversal on one libp2p instance. Every connection is authenticated
 * by the peer's key, which is enough to recognize a registered node.
 */

import { isIP } from "node:net";
import {
  type AnswerOf,
  addressOfPublicKey,
  ask,
  type ChannelKind,
  channelName,
  channels,
  DekuperError,
  type DirectoryNode,
  dialAddress,
  directHost,
  FramedStream,
  type Heartbeat,
  isDekuperError,
  openChannel,
  type Presence,
  peerExchangeName,
  type RequestOf,
  stopLibp2p,
} from "@dekuper/protocol";
import { privateKeyFromRaw } from "@libp2p/crypto/keys";
import { peerIdFromPrivateKey } from "@libp2p/peer-id";
import { type Address, hexToBytes } from "viem";
import { DEFAULT_CHUNK_STORE_PORT } from "../config/schema.ts";
import { PeerSessions } from "./callers.ts";
import { ChannelServer } from "./channel-server.ts";
import { Dialer, peerIdOfNode } from "./dialer.ts";
import { HeartbeatGossip } from "./gossip/heartbeats.ts";
import { checkSignaturesNatively } from "./gossip/native-signatures.ts";
import { PeerExchange } from "./gossip/peer-exchange.ts";
import { refusalIn } from "./guard/policy.ts";
import { createDaemonLibp2p, type DekuperLibp2p } from "./libp2p-node.ts";
import { ConnectionLimits } from "./limits/connections.ts";
import { createPools, type PoolsByTrustLevel } from "./limits/pools.ts";
import { DEFAULT_PEER_LIMITS, type PeerContext, type PeerNodeOptions } from "./options.ts";
import { type Reachability, ReachabilityMaintainer } from "./reach/reach.ts";
import { RelayMeter } from "./reach/relay-meter.ts";
import { connectedPeers, connectionSourceOf, registeredNode } from "./remote.ts";

const DIAL_INTERVAL_MS = 3_000;
const PEER_EXCHANGE_INTERVAL_MS = 30_000;
const MAX_STREAMS_PER_CONNECTION = 64;

/** Creates the daemon's libp2p node. It does nothing until `start` is called. */
export function createPeerNode(options: PeerNodeOptions): PeerNode {
  return new PeerNode(options);
}

/** The daemon's libp2p node. Its peer id and its chain address are both derived from the operator key. */
export class PeerNode {
  private readonly context: PeerContext;
  readonly peerId: string;
  private readonly pools: PoolsByTrustLevel;
  private readonly callers: PeerSessions;
  private readonly connections: ConnectionLimits;
  private readonly gossip: HeartbeatGossip;
  private readonly exchange: PeerExchange;
  private readonly dialer: Dialer;
  private readonly meter: RelayMeter;
  private reach: ReachabilityMaintainer | undefined;
  private readonly timers: NodeJS.Timeout[] = [];
  private running: DekuperLibp2p | undefined;

  constructor(options: PeerNodeOptions) {
    const { clock = Date, count = () => undefined } = options;
    const limits = { ...DEFAULT_PEER_LIMITS, ...options.limits };
    const key = privateKeyFromRaw(hexToBytes(options.operatorPrivateKey));
    checkSignaturesNatively(key.publicKey);
    const context = { ...options, clock, count, limits, key, self: addressOfPublicKey(key.publicKey.raw) };
    this.context = context;
    this.peerId = peerIdFromPrivateKey(key).toString();
    this.pools = createPools(limits);
    this.callers = new PeerSessions(context, (peer) => this.connections.regrade(peer));
    this.connections = new ConnectionLimits(context, this.pools, (peer, host) =>
      this.callers.rank(peer, host),
    );
    this.gossip = new HeartbeatGossip(context);
    this.exchange = new PeerExchange(context, this.gossip);
    this.dialer = new Dialer(context, (node) => this.exchange.hints.of(node));
    this.meter = new RelayMeter(options.relay?.filesPerDay ?? 0, count);
  }

  get multiaddrs(): readonly string[] {
    const listening = this.reach?.listening.map((address) => dialAddress(address, this.peerId)) ?? [];
    return this.running === undefined
      ? []
      : [...new Set([...listening, ...this.running.getMultiaddrs().map(String)])];
  }

  get reachability(): Reachability {
    return this.reach?.now ?? { announce: this.context.announce ?? [], isPublic: false, relays: [] };
  }

  /** Reuses the relays that the node's on-chain offer lists. */
  resumeRelays(relays: readonly Address[]): void {
    this.reach?.resume(relays);
  }

  get heartbeatsReceived(): number {
    return this.gossip.received;
  }

  async start(): Promise<void> {
    if (this.running !== undefined) return;
    const { context } = this;
    const made = await createDaemonLibp2p(context, {
      gater: this.connections.gater(),
      gossip: this.gossip,
      onCircuit: (stream, { remotePeer, remoteAddr }) => {
        const host = connectionSourceOf(remoteAddr);
        this.meter.watch(stream, host, () => this.callers.rank(remotePeer, host).standing === "customer");
      },
    });
    const { libp2p } = made;
    libp2p.addEventListener("peer:disconnect", ({ detail }) => this.callers.forget(detail));
    await this.serve(libp2p);
    try {
      await libp2p.start();
      this.reach = new ReachabilityMaintainer(context, made);
    } catch (error) {
      await stopLibp2p(libp2p);
      throw listenError(error, context.listen);
    }
    this.running = libp2p;
    this.gossip.attach(libp2p.services.pubsub);
    this.every(context.dialIntervalMs ?? DIAL_INTERVAL_MS, () => {
      this.dialer.tick(libp2p, Date.now());
      void this.reach?.tend();
    });
    this.every(
      context.exchangeIntervalMs ?? PEER_EXCHANGE_INTERVAL_MS,
      () => void this.exchange.ask(libp2p, this.nodesOf(libp2p)),
    );
    this.dialer.tick(libp2p, Date.now());
    await this.reach.tend();
    context.log.info({ peerId: this.peerId, node: context.self, listen: this.multiaddrs }, "peer-started");
  }

  async stop(): Promise<void> {
    for (const timer of this.timers.splice(0)) clearInterval(timer);
    this.reach?.stop();
    const libp2p = this.running;
    this.running = undefined;
    if (libp2p === undefined) return;
    await this.gossip.leave(libp2p.services.pubsub).finally(() => stopLibp2p(libp2p));
  }

  /** Registered nodes that are connected. */
  connectedNodes(): readonly Address[] {
    return this.running === undefined ? [] : this.nodesOf(this.running).map(({ node }) => node);
  }

  /** Sends a `link` request to another registered node. Throws that node's error, `VERSION_UNSUPPORTED` or `PEER_UNREACHABLE`. */
  ask(node: Address, request: RequestOf<"link">, signal: AbortSignal): Promise<AnswerOf<"link">> {
    return this.call(node, "link", request, signal);
  }

  /** Like `ask`, but for any kind of request between nodes. */
  async call<Kind extends "link" | "ping" | "shares">(
    node: Address,
    kind: Kind,
    request: RequestOf<Kind>,
    signal: AbortSignal,
  ): Promise<AnswerOf<Kind>> {
    const { libp2p, peer } = await this.connect(node, signal);
    const newStream = (name: string) => libp2p.dialProtocol(peer, name, { signal });
    const opener = { peer, peerStore: libp2p.peerStore, newStream };
    const raw = await openChannel(opener, kind, this.context.deployment, signal).catch((cause: unknown) => {
      throw isDekuperError(cause, "VERSION_UNSUPPORTED")
        ? cause
        : peerUnreachableError(node, "does not answer", cause);
    });
    const stream = new FramedStream(raw, { idleMs: this.context.limits.streamIdleMs });
    try {
      return await ask(stream, kind, request, signal);
    } finally {
      stream.abort(new Error("done"));
    }
  }

  /** Submits a heartbeat. Call it every two seconds. The larger the market, the fewer heartbeats are actually sent. */
  async publishHeartbeat(heartbeat: Heartbeat): Promise<void> {
    if (this.running === undefined) throw new DekuperError("INTERNAL", "The peer node is not started.");
    await this.gossip.publish(this.running.services.pubsub, heartbeat);
  }

  presence(): ReadonlyMap<Address, Presence> {
    return this.gossip.presence();
  }

  /** Returns when a node's last heartbeat arrived, in Unix milliseconds. See `heartbeatIntervalMs` for how often they come. */
  lastHeardAt(node: Address): number | undefined {
    return this.gossip.lastHeardAt(node);
  }

  /**
   * Connects to a registered node, and returns the host at which the daemon may connect to its `port`. Throws
   * `PEER_UNREACHABLE`.
   */
  async hostOf(node: Address, port: number, signal: AbortSignal): Promise<string> {
    const { dialPolicy } = this.context;
    const { libp2p, peer } = await this.connect(node, signal);
    for (const { remoteAddr } of libp2p.getConnections(peer)) {
      const host = directHost(remoteAddr.getComponents());
      if (host === undefined) continue;
      // A node's privileges hold only on the usual port, which a consumer chooses, and not under a name that a peer has reported.
      const multiaddr = remoteAddr.toString();
      const isItsOwn =
        port === DEFAULT_CHUNK_STORE_PORT &&
        (isIP(host) > 0 || dialPolicy.isListedAddress(multiaddr) || dialPolicy.isEndorsedAddress(multiaddr));
      if (dialPolicy.isLocalNetwork || (isItsOwn && dialPolicy.isListedNode(node))) return host;
      return (await dialPolicy.resolve(host, isItsOwn && dialPolicy.isEndorsedNode(node)))[0];
    }
    throw peerUnreachableError(node, "can only be reached through a relay");
  }

  /** Calls `listener` when another daemon sends heartbeats under this node's own key. Returns a function that unsubscribes. */
  onTwin(listener: (heartbeat: Heartbeat) => void): () => void {
    return this.gossip.onTwin(listener);
  }

  /** Connects to a registered node unless it is connected. Throws `PEER_UNREACHABLE`. */
  private async connect(node: Address, signal: AbortSignal) {
    const { running: libp2p, context } = this;
    const { directory } = context;
    const entry = this.connectedNodes().includes(node) ? directory.find(node) : await directory.lookUp(node);
    if (entry === undefined || libp2p === undefined) throw peerUnreachableError(node, "is not registered");
    const peer = peerIdOfNode(entry);
    if (libp2p.getConnections(peer).length === 0)
      await this.dialer.dial(libp2p, entry, signal).catch((cause: unknown) => {
        throw peerUnreachableError(node, "does not answer", cause);
      });
    return { libp2p, peer };
  }

  private async serve(libp2p: DekuperLibp2p): Promise<void> {
    const { context, callers, pools, connections, meter, gossip } = this;
    const server = new ChannelServer(context, callers, pools, { meter, gossip }, (peer) =>
      connections.touch(peer),
    );
    for (const kind of Object.keys(channels) as ChannelKind[])
      await libp2p.handle(channelName(kind, this.context.deployment), server.handler(kind), {
        maxInboundStreams: MAX_STREAMS_PER_CONNECTION,
        runOnLimitedConnection: true,
      });
    await libp2p.handle(peerExchangeName(this.context.deployment), (stream, connection) =>
      server.take(stream, connection, {}, (frame, call) => this.exchange.serve(libp2p, frame, call)),
    );
  }

  private nodesOf(libp2p: DekuperLibp2p): DirectoryNode[] {
    return connectedPeers(libp2p)
      .map((peer) => registeredNode(peer, this.context.directory))
      .filter((node) => node !== undefined);
  }

  private every(ms: number, work: () => void): void {
    const timer = setInterval(work, ms);
    timer.unref();
    this.timers.push(timer);
  }
}

function peerUnreachableError(node: Address, why: string, cause?: unknown): DekuperError {
  const sentences = [`The node ${node} ${why}.`, refusalIn(cause)?.message ?? []].flat();
  return new DekuperError("PEER_UNREACHABLE", sentences.join(" "), { cause });
}

function listenError(error: unknown, listen: readonly string[]): unknown {
  const taken = /EADDRINUSE|UnsupportedListenAddresses|could not listen/i.test(String(error));
  return taken
    ? new DekuperError("PORT_TAKEN", `The peer cannot listen on ${listen.join(", ")}.`, { cause: error })
    : error;
}
