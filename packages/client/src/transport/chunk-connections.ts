import type { AnswerOf, Digest, RequestOf, TaskKey } from "@dekuper/protocol";
import type { Address } from "viem";

/** A TLS connection to a node's chunk server, which is faster than libp2p. */
export interface ChunkConnection {
  /**
   * Uploads a chunk. Calls `read` only if the node lacks the chunk, and `onSent` with the number of bytes sent so far. With
   * `isMissing`, the node has just said that it lacks the chunk, and need not be asked again.
   */
  put(
    request: RequestOf<"put">,
    read: () => Promise<Uint8Array>,
    signal: AbortSignal,
    onSent: (bytes: number) => void,
    isMissing?: boolean,
  ): Promise<void>;
  /** Downloads and verifies a chunk. `memory` is a buffer large enough for any chunk, which may be reused for the result. */
  get(name: Digest, signal: AbortSignal, memory?: Uint8Array): Promise<Uint8Array>;
  close(): void;
}

/** Opens a connection, or throws after a few seconds. Not available in browsers. */
export type OpenChunkConnection = (
  host: string,
  access: AnswerOf<"parts">,
  signal?: AbortSignal,
) => Promise<ChunkConnection>;

/** The host of a node's chunk server, and the access details that the node returned. Undefined if there is no direct route. */
export type ChunkRoute<Kind extends "parts" | "ssh"> = { host: string; access: AnswerOf<Kind> } | undefined;

/** How long to wait before retrying an unreachable chunk server, in milliseconds. */
const RETRY_COOLDOWN_MS = 10 * 60_000;

/** A pool of connections to the nodes' chunk servers, opened on demand. */
export class ChunkConnections {
  private readonly open: OpenChunkConnection;
  private readonly ask: (node: Address) => Promise<ChunkRoute<"parts">>;
  private readonly lines = new Map<Address, Promise<ChunkConnection | undefined>>();
  private readonly closedAt = new Map<Address, number>();
  private readonly dropped = new WeakSet<ChunkConnection>();
  private readonly closed = new AbortController();

  /**
   * `ask` returns the address and key of a node's chunk server, or undefined if it is unreachable, for example behind a
   * relay.
   */
  constructor(open: OpenChunkConnection, ask: ChunkConnections["ask"]) {
    this.open = open;
    this.ask = ask;
  }

  /** Returns the connection to a node, or undefined if the caller must fall back to libp2p. */
  async to(node: Address): Promise<ChunkConnection | undefined> {
    if (Date.now() - (this.closedAt.get(node) ?? Number.NEGATIVE_INFINITY) < RETRY_COOLDOWN_MS)
      return undefined;
    let line = this.lines.get(node);
    if (line === undefined) {
      line = this.connect(node);
      this.lines.set(node, line);
    }
    const opened = await line;
    if (opened === undefined && this.lines.get(node) === line) this.lines.delete(node);
    return opened;
  }

  /** Discards a broken connection. The next one asks for the node's keys again, because they change when it restarts. */
  drop(node: Address, line: ChunkConnection): void {
    // Many transfers report the same break, and a late one must not discard the successor.
    if (this.dropped.has(line)) return;
    this.dropped.add(line);
    line.close();
    this.lines.delete(node);
  }

  /** Closes all connections, and cancels those that are still being opened. */
  close(): void {
    this.closed.abort();
    for (const line of this.lines.values()) void line.then((opened) => opened?.close());
    this.lines.clear();
  }

  private async connect(node: Address): Promise<ChunkConnection | undefined> {
    const route = await this.ask(node).catch(() => undefined);
    if (route === undefined) return undefined;
    try {
      return await this.open(route.host, route.access, this.closed.signal);
    } catch {
      this.closedAt.set(node, Date.now());
      return undefined;
    }
  }
}

/** Decrypts a chunk. The buffer `memory` may be reused for the result. See `TaskKey.open`. */
export type DecryptChunk = (key: TaskKey, sealed: Uint8Array, memory?: Uint8Array) => Promise<Uint8Array>;
