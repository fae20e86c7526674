/**
 * The client's side of the peer-to-peer protocol: requests, file transfers, logs and shells. Callers name a node by its
 * address on the chain, and this module looks it up in the registry, dials it, and authenticates with the spending key
 * when a request needs that. Each request gets its own libp2p stream on a shared connection. File chunks use a faster TLS
 * connection where one is available, and fall back to libp2p.
 */

import {
  type AnswerOf,
  ask,
  type ChannelKind,
  callGet,
  callLogs,
  callPut,
  channels,
  DekuperError,
  type Digest,
  directHost,
  FramedStream,
  type LeaseRef,
  linkTypedData,
  type Network,
  openChannel,
  type Presence,
  type RequestOf,
  stopLibp2p,
  type TreePart,
  WorkerSession,
} from "@dekuper/protocol";
import type { Connection } from "@libp2p/interface";
import { type Address, bytesToHex } from "viem";
import { isTimedOut, postponeTimeout } from "../base/clock.ts";
import { OWN_CONNECTIONS, SHARED_CONNECTION } from "../base/transfer-window.ts";
import type { NodeDirectory } from "../chain/nodes.ts";
import { TrustSource } from "../chain/trust-source.ts";
import type { SpendingKey } from "../model/keys.ts";
import type { FileRoute } from "../model/offer.ts";
import type { UserTrust } from "../model/user-trust.ts";
import type { DecryptChunk } from "./chunk-connections.ts";
import {
  type ChunkConnection,
  ChunkConnections,
  type ChunkRoute,
  type OpenChunkConnection,
} from "./chunk-connections.ts";
import type { Dialer } from "./dialer.ts";
import { FileRoutes } from "./file-routes.ts";
import type { ResolveHost } from "./lab-guard.ts";
import { ResumableStream } from "./lasting-stream.ts";
import type { TransportFactory } from "./libp2p.ts";
import { isConnectionFailure, RetryBudget, toUnreachableError } from "./retries.ts";
import { type NodeTransfers, type SharesTransfers, transfersWith } from "./transfers.ts";
import { type Gated, type SessionKind, type UnaryRequestKind, withTrustGate } from "./trust-gate.ts";
import type { LoadWebRtc } from "./webrtc.ts";

export type { SessionKind, UnaryRequestKind };

/** A piece of a log and its byte offset. If the log has a gap, the offset is beyond the end of the previous piece. */
export interface LogPiece {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

export interface ConnectionOptions {
  readonly network: Network;
  /** The spending key that owns the runs. Without it, the client can only ask for offers. */
  readonly key?: SpendingKey | undefined;
  /** Resolves nodes to their keys and network addresses. Pass `market.directory`. */
  readonly directory: NodeDirectory;
  /** @internal Returns the user's current trust settings. Without it, only the market's policy applies. */
  readonly userTrust?: (() => UserTrust) | undefined;
  /** Default: WebSockets only, as in browsers. `createNodeLinks` adds the Node.js transports. */
  readonly transports?: readonly TransportFactory[] | undefined;
  /**
   * Pass `() => import("@libp2p/webrtc")`. HTTPS pages need WebRTC to reach nodes without a certificate. It is also used
   * to transfer files to nodes behind NAT.
   */
  readonly webRtc?: LoadWebRtc | undefined;
  /** @internal Resolves the names of a lab's nodes. */
  readonly resolveHost?: ResolveHost | undefined;
  /** Opens a faster connection for file chunks. By default, chunks are sent over libp2p. */
  readonly openPartLine?: OpenChunkConnection | undefined;
  /** Decrypts chunks. By default, they are decrypted on the calling thread. */
  readonly openPart?: DecryptChunk | undefined;
}

/** Creates a client's connection pool. libp2p is not loaded until the first node is dialled. */
export function createLinks(options: ConnectionOptions): PeerConnections {
  const { network, directory, userTrust } = options;
  const { endorsements } = directory;
  return withTrustGate(new ConnectionPool(options), new TrustSource({ network, userTrust, endorsements }));
}

const DIAL_TIMEOUT_MS = 10_000;
const IDLE_TIMEOUT_MS = 60_000;
/** Idle timeout for followed logs and shells, which can be silent for a long time. libp2p's pings detect dead connections. */
const SESSION_IDLE_TIMEOUT_MS = 24 * 3_600_000;
/** How long to remember that a node could not be reached. */
const UNREACHABLE_TTL_MS = 10 * 60_000;
/** An unreachable node may have announced new addresses, so they are read again once the cached ones are this old. */
const ADDRESS_MAX_AGE_MS = 30_000;

/**
 * A client's connections to nodes, opened on demand. Every error is a `DekuperError`: one that the node sent, a refusal
 * by the trust policy, `VERSION_UNSUPPORTED` for a node of another protocol number, or `PEER_UNREACHABLE`. Transfers
 * resume automatically after a connection breaks.
 */
export type PeerConnections = Pick<ConnectionPool, Exclude<keyof ConnectionPool, "transfers">> &
  Gated &
  SharesTransfers;

class ConnectionPool {
  /** Decrypts chunks on worker threads, where those are available. */
  readonly openPart: DecryptChunk | undefined;
  private readonly byNode = new Map<Address, NodeTransfers>();
  private readonly options: ConnectionOptions;
  private readonly stopped = new AbortController();
  private readonly failedAt = new Map<Address, number>();
  private readonly greeted = new WeakMap<Connection, Promise<unknown>>();
  private starting: Promise<Dialer> | undefined;
  private hasStarted = false;
  private heartbeats: Promise<void> | undefined;
  private present: (() => ReadonlyMap<Address, Presence>) | undefined;
  private readonly lines: ChunkConnections | undefined;
  private readonly files = new FileRoutes({
    dialer: () => this.dialer(),
    find: (node) => this.options.directory.find(node),
    allowanceAt: async (relay, signal): Promise<number> =>
      (await this.ask(relay, "allowance", {}, signal)).bytes,
    stopped: this.stopped.signal,
  });

  constructor(options: ConnectionOptions) {
    this.options = options;
    this.openPart = options.openPart;
    const { openPartLine } = options;
    const toParts = (node: Address) => this.askWay(node, "parts", {});
    if (openPartLine !== undefined) this.lines = new ChunkConnections(openPartLine, toParts);
  }

  /**
   * Sends a request without retrying. The caller's signal sets the deadline. Loading libp2p does not count against it,
   * because that can take longer on a busy machine than any node's answer.
   */
  async ask<Kind extends UnaryRequestKind>(
    node: Address,
    kind: Kind,
    request: RequestOf<Kind>,
    signal?: AbortSignal,
  ): Promise<AnswerOf<Kind>> {
    const deadline = signal && !this.hasStarted ? postponeTimeout(signal, this.dialer()) : signal;
    return this.withStream(node, kind, deadline, (stream, until) => ask(stream, kind, request, until));
  }

  /** Uploads a chunk of a run's data, unless the node already has it. Calls `onSent` with the number of bytes sent so far. */
  async put(
    node: Address,
    lease: LeaseRef,
    { name, size, rank, seal, isMissing }: TreePart & { readonly isMissing?: boolean },
    signal?: AbortSignal,
    onSent?: (bytes: number) => void,
  ): Promise<void> {
    const retries = new RetryBudget();
    const request = { taskId: lease.taskId, index: lease.index, digest: name, size, rank };
    const progress = (sent: number) => {
      retries.progress();
      onSent?.(sent);
    };
    await this.transfer(node, "put", signal, retries, {
      overLine: (line, until) => line.put(request, seal, until, progress, isMissing),
      overStream: (stream, until) => callPut(stream, request, seal, until, progress),
    });
  }

  /**
   * Downloads and verifies a chunk of the account's own data. The buffer `memory` may be reused for the result. See
   * `ReadPart`.
   */
  get(node: Address, name: Digest, signal?: AbortSignal, memory?: Uint8Array): Promise<Uint8Array> {
    return this.transfer(node, "get", signal, new RetryBudget(), {
      overLine: (line, until) => line.get(name, until, memory),
      overStream: (stream, until) => callGet(stream, name, until),
    });
  }

  /** Reads a worker's log from a byte offset. With `follow`, it reads until the run has ended, and reconnects if necessary. */
  async *logs(
    node: Address,
    request: RequestOf<"logs">,
    signal?: AbortSignal,
  ): AsyncGenerator<LogPiece, void, undefined> {
    const retries = new RetryBudget();
    for (let at = request.offset; ;) {
      let stream: FramedStream | undefined;
      const asked = at;
      try {
        stream = await this.open(node, "logs", signal);
        if (request.follow) stream.idleMs = SESSION_IDLE_TIMEOUT_MS;
        const { offset, bytes } = await callLogs(stream, { ...request, offset: at }, this.until(signal));
        at = Math.max(at, offset);
        for await (const part of bytes) {
          retries.progress();
          yield { offset: at, bytes: part };
          at += part.length;
        }
        // A response also ends at a gap in the log, so keep asking until one is empty.
        if (at === asked) return;
      } catch (error) {
        await retries.pause(error, this.until(signal));
      } finally {
        stream?.abort(new Error("done"));
      }
    }
  }

  /**
   * Runs a command in a worker's container, like `kubectl exec`. The session survives a broken connection, and `onCut` is
   * called on each disconnect and reconnect. `signal` only cancels the start. After that, `close` ends the command.
   */
  async shell(
    node: Address,
    request: Omit<RequestOf<"shell">, "session" | "isAgain">,
    signal?: AbortSignal,
    onCut: (isCut: boolean) => void = () => undefined,
  ): Promise<WorkerSession> {
    const session = bytesToHex(crypto.getRandomValues(new Uint8Array(16)));
    const open = (isAgain: boolean, until: AbortSignal) =>
      this.join(node, "shell", { ...request, session, isAgain }, until);
    const stream = new ResumableStream(open, onCut);
    const giveUp = () => stream.abort(signal?.reason);
    signal?.addEventListener("abort", giveUp, { once: true });
    await stream.begin().finally(() => signal?.removeEventListener("abort", giveUp));
    return new WorkerSession(stream);
  }

  /** Connects to a worker's port. `signal` can cancel the attempt; afterwards, `close` ends the connection. */
  async dial(node: Address, request: RequestOf<"dial">, signal?: AbortSignal): Promise<WorkerSession> {
    return new WorkerSession(await this.join(node, "dial", request, signal));
  }

  private async join<Kind extends SessionKind>(
    node: Address,
    kind: Kind,
    request: RequestOf<Kind>,
    signal?: AbortSignal,
  ): Promise<FramedStream> {
    const stream = await this.open(node, kind, signal);
    try {
      await ask(stream, kind, request, this.until(signal));
    } catch (error) {
      stream.abort(new Error("done"));
      throw error;
    }
    stream.idleMs = SESSION_IDLE_TIMEOUT_MS;
    return stream;
  }

  /** Determines the route that file transfers to a node would take. For a node behind NAT, this takes a few seconds. */
  async fileRoute(node: Address): Promise<FileRoute> {
    return this.files.routeTo(node, await this.connect(node));
  }

  /** @internal Requests access to the node's chunk server, and returns it with the host. Undefined for a node behind a relay. */
  async askWay<K extends "parts" | "ssh">(
    node: Address,
    kind: K,
    request: RequestOf<K>,
  ): Promise<ChunkRoute<K>> {
    const host = directHost((await this.connect(node)).remoteAddr.getComponents());
    return host === undefined
      ? undefined
      : { host, access: await this.ask(node, kind, request, this.inTime()) };
  }

  /** @internal Returns the libp2p identity by which nodes know this client. */
  async peerId(): Promise<string> {
    return (await this.dialer()).libp2p.peerId.toString();
  }

  /** @internal */
  transfers(): Map<Address, NodeTransfers> {
    return this.byNode;
  }

  /** Tells whether the node could not be reached recently. */
  isSilent(node: Address): boolean {
    return Date.now() - (this.failedAt.get(node) ?? Number.NEGATIVE_INFINITY) < UNREACHABLE_TTL_MS;
  }

  /** Returns the nodes whose heartbeats show that they are online. The first call starts listening for heartbeats. */
  presence(): ReadonlyMap<Address, Presence> {
    this.heartbeats ??= this.listen().catch(() => {
      this.heartbeats = undefined; // the next call tries again
    });
    return this.present?.() ?? new Map();
  }

  /** Aborts all requests and dials, and closes all connections, without waiting for any node. */
  async stop(): Promise<void> {
    const closed = new DekuperError("PEER_UNREACHABLE", "The client's links are closed.", {
      retryable: false,
    });
    this.stopped.abort(closed);
    this.lines?.close();
    await this.heartbeats;
    const dialer = await this.starting?.catch(() => undefined);
    if (dialer !== undefined) await stopLibp2p(dialer.libp2p);
  }

  /** Transfers a chunk, and retries if the connection breaks. */
  private async transfer<T>(
    node: Address,
    kind: "put" | "get",
    signal: AbortSignal | undefined,
    retries: RetryBudget,
    work: {
      readonly overLine: (line: ChunkConnection, until: AbortSignal) => Promise<T>;
      readonly overStream: (stream: FramedStream, until: AbortSignal) => Promise<T>;
    },
  ): Promise<T> {
    for (;;) {
      const line = await this.lines?.to(node);
      transfersWith(this, node)[kind].use(line === undefined ? SHARED_CONNECTION : OWN_CONNECTIONS);
      try {
        if (line === undefined) return await this.withStream(node, kind, signal, work.overStream);
        return await work.overLine(line, this.until(signal));
      } catch (error) {
        if (line !== undefined && isConnectionFailure(error)) this.lines?.drop(node, line);
        await retries.pause(error, this.until(signal));
      }
    }
  }

  private async withStream<T>(
    node: Address,
    kind: ChannelKind,
    signal: AbortSignal | undefined,
    use: (stream: FramedStream, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const stream = await this.open(node, kind, signal);
    try {
      return await use(stream, this.until(signal));
    } finally {
      stream.abort(new Error("done"));
    }
  }

  private async open(node: Address, kind: ChannelKind, signal?: AbortSignal): Promise<FramedStream> {
    try {
      let connection = await this.connect(node, signal);
      if (kind === "put" || kind === "get") ({ connection } = await this.files.open(node, connection));
      const until = this.inTime(signal);
      if (channels[kind].caller === "consumer") await this.greet(connection);
      const stream = await this.stream(connection, kind, until);
      this.failedAt.delete(node);
      return stream;
    } catch (error) {
      this.stopped.signal.throwIfAborted();
      const failure = toUnreachableError(error, `The node ${node} cannot be reached`);
      // A timeout counts against the node, but a cancellation by the caller does not.
      if (signal?.aborted && !isTimedOut(signal)) throw signal.reason;
      if (failure.code === "PEER_UNREACHABLE") this.failedAt.set(node, Date.now());
      throw failure;
    }
  }

  private async connect(
    node: Address,
    signal?: AbortSignal,
    maxAgeMs = ADDRESS_MAX_AGE_MS,
  ): Promise<Connection> {
    const [dialer, entry] = await Promise.all([
      this.dialer(),
      this.options.directory.lookUp(node, this.isSilent(node) ? maxAgeMs : undefined),
    ]);
    // The limit starts only now, so that loading libp2p or a slow RPC does not make the node look offline.
    if (entry !== undefined) return dialer.connect(entry, this.inTime(signal));
    throw new DekuperError("PEER_UNREACHABLE", `The node ${node} is not registered, or has been retired.`);
  }

  /** Proves to the node which account this client acts for, once per connection. */
  private async greet(connection: Connection): Promise<void> {
    let greeting = this.greeted.get(connection);
    if (greeting === undefined) {
      greeting = this.hello(connection, this.inTime());
      this.greeted.set(connection, greeting);
      greeting.catch(() => this.greeted.delete(connection));
    }
    await greeting;
  }

  private async hello(connection: Connection, signal: AbortSignal): Promise<void> {
    const account = this.options.key?.account;
    if (account === undefined)
      throw new DekuperError(
        "NOT_ALLOWED",
        "Nodes answer this only to the account that pays: sign in first.",
      );
    const { libp2p } = await this.dialer();
    const peerId = libp2p.peerId.toString();
    const signature = await account.signTypedData(linkTypedData(this.options.network.deployment, peerId));
    const stream = await this.stream(connection, "hello", signal);
    try {
      await ask(stream, "hello", { consumer: account.address, signature }, signal);
    } finally {
      stream.abort(new Error("done"));
    }
  }

  private async stream(
    connection: Connection,
    kind: ChannelKind,
    signal: AbortSignal,
  ): Promise<FramedStream> {
    const { libp2p } = await this.dialer();
    const newStream = (name: string) => connection.newStream(name, { signal, runOnLimitedConnection: true });
    const opener = { peer: connection.remotePeer, peerStore: libp2p.peerStore, newStream };
    const stream = await openChannel(opener, kind, this.options.network.deployment, signal);
    return new FramedStream(stream, { idleMs: IDLE_TIMEOUT_MS });
  }

  private dialer(): Promise<Dialer> {
    this.stopped.signal.throwIfAborted();
    const { network, directory, resolveHost } = this.options;
    const wasEndorsed = async (node: Address) => (await directory.wasEndorsed?.(node)) ?? false;
    const labGuard = network.lab && !network.local ? { wasEndorsed, resolveHost } : undefined;
    const lookUp = (node: Address) => directory.lookUp(node, ADDRESS_MAX_AGE_MS);
    this.starting ??= import("./dialer.ts").then(async ({ startDialer }) => {
      const dialer = await startDialer({ ...this.options, lookUp, labGuard });
      this.hasStarted = true;
      return dialer;
    });
    return this.starting;
  }

  private async listen(): Promise<void> {
    const { network, directory } = this.options;
    const [{ libp2p }, heartbeats] = await Promise.all([this.dialer(), import("./heartbeats.ts")]);
    // The listener keeps dialling nodes that are down, which must not keep costing RPC calls.
    const connect = (node: Address, signal: AbortSignal) => this.connect(node, signal, UNREACHABLE_TTL_MS);
    const stopped = this.stopped.signal;
    const ask = this.ask.bind(this);
    this.present = heartbeats.hearHeartbeats({ libp2p, network, directory, connect, ask, stopped });
  }

  private inTime(signal?: AbortSignal): AbortSignal {
    return AbortSignal.any([this.until(signal), AbortSignal.timeout(DIAL_TIMEOUT_MS)]);
  }

  private until(signal?: AbortSignal): AbortSignal {
    return signal === undefined ? this.stopped.signal : AbortSignal.any([signal, this.stopped.signal]);
  }
}
