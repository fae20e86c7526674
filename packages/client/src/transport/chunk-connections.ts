import type { AnswerOf, Digest, RequestOf, TaskKey } from "@dekuper/protocol";
import type { Address } from "viem";

/** A TLS connection to a node's part server, which is faster than libp2p. */
export interface ChunkConnection {
  /**
   * Uploads a part. Calls `read` only if the node lacks it, and `onSent` with the number of bytes sent so far.
   */
  put(
    request: RequestOf<"put">,
    read: () => Promise<Uint8Array>,
    signal: AbortSignal,
    onSent: (bytes: number) => void,
  ): Promise<void>;
  /** Downloads a part and checks its bytes. `memory` has room for any part, and may hold the result. */
  get(name: Digest, signal: AbortSignal, memory?: Uint8Array): Promise<Uint8Array>;
  close(): void;
}

/** Opens a connection, or throws after a few seconds. Not available in browsers. */
export type OpenChunkConnection = (
  host: string,
  access: AnswerOf<"parts">,
  signal?: AbortSignal,
) => Promise<ChunkConnection>;

/** A node's answer with a way through its part server, and the host of that. */
export type ChunkRoute<Kind extends "parts" | "ssh"> = { host: string; access: AnswerOf<Kind> } | undefined;

/** Time before an unreachable part server is tried again, in milliseconds. */
const CLOSED_MS = 10 * 60_000;

/** The connections to all part servers, opened when needed. */
export class ChunkConnections {
  private readonly open: OpenChunkConnection;
  private readonly ask: (node: Address) => Promise<ChunkRoute<"parts">>;
  private readonly lines = new Map<Address, Promise<ChunkConnection | undefined>>();
  private readonly closedAt = new Map<Address, number>();
  private readonly closed = new AbortController();

  /** `ask` returns address and key of a node's part server, or undefined if it cannot be reached, for example behind a relay. */
  constructor(open: OpenChunkConnection, ask: ChunkConnections["ask"]) {
    this.open = open;
    this.ask = ask;
  }

  /** Returns undefined if the caller must use libp2p. */
  async to(node: Address): Promise<ChunkConnection | undefined> {
    if (Date.now() - (this.closedAt.get(node) ?? Number.NEGATIVE_INFINITY) < CLOSED_MS) return undefined;
    let line = this.lines.get(node);
    if (line === undefined) {
      line = this.connect(node);
      this.lines.set(node, line);
    }
    const opened = await line;
    if (opened === undefined && this.lines.get(node) === line) this.lines.delete(node);
    return opened;
  }

  /** Forgets a broken connection: after a restart the node has other keys. */
  drop(node: Address, line: ChunkConnection): void {
    line.close();
    this.lines.delete(node);
  }

  /** Closes all connections, and gives up those that are being opened. */
  close(): void {
    this.closed.abort();
    for (const line of this.lines.values()) void line.then((opened) => opened?.close());
    this.lines.clear();
  }

  private async connect(node: Address): Promise<ChunkConnection | undefined> {
    const way = await this.ask(node).catch(() => undefined);
    if (way === undefined) return undefined;
    try {
      return await this.open(way.host, way.access, this.closed.signal);
    } catch {
      this.closedAt.set(node, Date.now());
      return undefined;
    }
  }
}

/** Decrypts a part. `memory` may hold the result: see `TaskKey.open`. */
export type DecryptChunk = (key: TaskKey, sealed: Uint8Array, memory?: Uint8Array) => Promise<Uint8Array>;
