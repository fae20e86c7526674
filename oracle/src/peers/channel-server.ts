/**
 * The server side of the node's peer-to-peer API. Each kind of request has its own libp2p protocol, called a channel, and
 * each request uses one stream. Anybody can connect, so the server applies the caller's stream and rate limits before it
 * reads a request, and checks the caller's role before it runs the handler.
 */

import {
  type ChannelKind,
  channels,
  DekuperError,
  decodeRequest,
  encodeAnswer,
  encodeFailure,
  FramedStream,
  MAX_HEADER_BYTES,
  type RequestOf,
  requestBytesOf,
} from "@dekuper/protocol";
import type { Connection, PeerId, Stream } from "@libp2p/interface";
import { serveChunkDownload, serveChunkUpload } from "./blob-channels.ts";
import type { IncomingCall } from "./call.ts";
import type { PeerSessions } from "./callers.ts";
import type { HeartbeatGossip } from "./gossip/heartbeats.ts";
import type { PoolsByTrustLevel } from "./limits/pools.ts";
import { FairSharePool } from "./limits/shares.ts";
import { serveLogs } from "./logs-channel.ts";
import type { PeerContext } from "./options.ts";
import type { Caller, UnaryRequestKind } from "./peer.ts";
import type { RelayMeter } from "./reach/relay-meter.ts";
import { connectionSourceOf, registeredNode } from "./remote.ts";
import { serveSession } from "./session-channels.ts";

type ChannelHandler<Kind extends ChannelKind> = (
  request: RequestOf<Kind>,
  call: IncomingCall,
) => Promise<void>;

/** How many ordinary requests each expensive one counts as for rate limiting. A signature alone takes milliseconds. */
const RATE_LIMIT_COSTS: Partial<Record<ChannelKind, number>> = {
  hello: 8,
  offer: 2,
  quote: 8,
  measure: 8,
  probe: 8,
  grant: 8,
  resolve: 16,
  inspect: 8,
  earnings: 16,
  control: 16,
};
/** How long the peer has to close the stream after the response has been sent. */
const STREAM_CLOSE_TIMEOUT_MS = 5_000;
const MAX_DRAINED_BYTES = 4 * 1024 * 1024;

/** Serves all channels: applies the limits, parses requests, and turns errors into error responses. */
export class ChannelServer {
  private readonly context: PeerContext;
  private readonly callers: PeerSessions;
  private readonly pools: PoolsByTrustLevel;
  private readonly onRequest: (peer: PeerId) => void;
  /** Handlers that need the stream or the peer itself. All other requests go to `context.answers`. */
  private readonly serving: {
    readonly [Kind in Exclude<ChannelKind, UnaryRequestKind>]: ChannelHandler<Kind>;
  };

  constructor(
    context: PeerContext,
    callers: PeerSessions,
    pools: PoolsByTrustLevel,
    { meter, gossip }: { readonly meter: RelayMeter; readonly gossip: Pick<HeartbeatGossip, "lastOf"> },
    onRequest: (peer: PeerId) => void,
  ) {
    this.context = context;
    this.callers = callers;
    this.pools = pools;
    this.onRequest = onRequest;
    const { readPolicy, blobStore, sessions, count } = context;
    const memory = new FairSharePool(this.context.limits.partsInMemory);
    const blobs = { store: blobStore, policy: readPolicy, count, memory };
    this.serving = {
      hello: async (request, { peer, stream, caller }) => {
        await this.callers.hello(peer, request, caller.signal);
        await stream.writeFrame(encodeAnswer("hello", {}));
      },
      allowance: async (_request, { peer, host, stream }) => {
        const bytes = meter.bytesLeft(host, await this.callers.isCustomer(peer));
        await stream.writeFrame(encodeAnswer("allowance", { bytes }));
      },
      heartbeats: async ({ nodes }, { stream }) => {
        await stream.writeFrame(encodeAnswer("heartbeats", await gossip.lastOf(nodes)));
      },
      shell: serveSession("shell", sessions, count),
      dial: serveSession("dial", sessions, count),
      logs: serveLogs(context),
      put: serveChunkUpload(blobs),
      get: serveChunkDownload(blobs),
    };
  }

  /** Returns the libp2p stream handler for one kind of request. */
  handler(kind: ChannelKind): (stream: Stream, connection: Connection) => void {
    const special = (this.serving as Partial<Record<ChannelKind, unknown>>)[kind];
    const serve = (special ?? this.answer(kind as UnaryRequestKind)) as ChannelHandler<ChannelKind>;
    const limits = { price: RATE_LIMIT_COSTS[kind] ?? 1, mostBytes: requestBytesOf(kind) };
    return (stream, connection) =>
      this.take(stream, connection, limits, async (frame, call) => {
        requireAuthorizedCaller(kind, call.caller);
        await serve(decodeRequest(kind, frame), call);
      });
  }

  /** Reads and serves one request from a stream, within the caller's limits. `price` is its rate limit cost, 1 by default. */
  take(
    raw: Stream,
    connection: Connection,
    { price = 1, mostBytes = MAX_HEADER_BYTES },
    serve: (frame: Uint8Array, call: IncomingCall) => Promise<void>,
  ): void {
    const stream = new FramedStream(raw, { idleMs: this.context.limits.streamIdleMs });
    const gone = new AbortController();
    raw.addEventListener("close", () =>
      gone.abort(new DekuperError("PEER_UNREACHABLE", "The peer is gone.")),
    );
    const peer = connection.remotePeer;
    const host = connectionSourceOf(connection.remoteAddr);
    const { standing, owner } = this.callers.rank(peer, host);
    this.context.count("channel_requests");
    const place = this.pools[standing].streams.take(owner, () => stream.abort(tooManyRequestsError()));
    const answered = async () => {
      const mostMs = standing === "stranger" ? 0 : this.context.limits.requestWaitMs;
      const waitMs = this.pools[standing].requests.take(owner, price, mostMs);
      if (waitMs === undefined) throw tooManyRequestsError();
      if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs));
      const inTime = AbortSignal.any([gone.signal, AbortSignal.timeout(this.context.limits.headerMs)]);
      const frame = await stream.readFrame(mostBytes, inTime);
      if (frame === undefined) return;
      this.onRequest(peer);
      const consumer = this.callers.consumerOf(peer);
      const node = registeredNode(peer, this.context.directory)?.node;
      const caller: Caller = { consumer, node, peerId: peer.toString(), host, signal: gone.signal };
      await serve(frame, { caller, peer, host, stream, touch: () => place.touch() });
    };
    void answered()
      .catch((error: unknown) => this.refuse(stream, { peer: peer.toString(), owner }, error))
      .finally(() => place.leave())
      .then(() => closeGracefully(stream));
  }

  private answer<Kind extends UnaryRequestKind>(kind: Kind): ChannelHandler<Kind> {
    return async (request, { caller, stream }) => {
      const answer = await this.context.answers[kind](request, caller);
      await stream.writeFrame(encodeAnswer(kind, answer));
    };
  }

  private async refuse(stream: FramedStream, from: object, error: unknown): Promise<void> {
    this.context.count("channel_refusals");
    const { log } = this.context;
    if (error instanceof DekuperError) log.debug({ ...from, code: error.code }, "request-refused");
    else log.warn({ ...from, err: error }, "request-failed");
    await stream.writeFrame(encodeFailure(error)).catch(() => undefined);
  }
}

/** Throws `NOT_ALLOWED` unless the caller may send requests of this kind. */
function requireAuthorizedCaller(kind: ChannelKind, { consumer, node }: Caller): void {
  const { caller } = channels[kind];
  if (caller === "consumer" && consumer === undefined)
    throw new DekuperError("NOT_ALLOWED", `The ${kind} request needs a link that a consumer has signed.`);
  if (caller === "node" && node === undefined)
    throw new DekuperError("NOT_ALLOWED", `Only registered nodes send ${kind} requests.`);
}

/** Half-closes the stream and gives the peer time to read the response, which an immediate reset would discard. */
async function closeGracefully(stream: FramedStream): Promise<void> {
  try {
    await stream.end();
    const signal = AbortSignal.timeout(STREAM_CLOSE_TIMEOUT_MS);
    for (let bytes = 0; bytes < MAX_DRAINED_BYTES;) {
      const part = await stream.read(64 * 1024, signal);
      if (part === undefined) break;
      bytes += part.length;
    }
  } catch {
    // The stream is already closed.
  }
  stream.abort(new Error("done"));
}

function tooManyRequestsError(): DekuperError {
  return new DekuperError("TIMED_OUT", "The node has too many requests of this address. Try again later.");
}
