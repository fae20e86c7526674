/**
 * A minimal HTTP/1.1 client for a worker's port. The port is reachable only through a tunnel to the node, which the
 * browser's `fetch` cannot use. The client reuses connections, limits concurrent requests, and buffers each response in
 * full.
 */
import { DekuperError } from "@dekuper/protocol";
import { concatBytes, stringToBytes } from "viem";
import { Connection, MAX_MESSAGE_BYTES, malformedResponseError, type PortStream } from "./connection.ts";

export type HeaderList = readonly (readonly [name: string, value: string])[];

export interface PortRequest {
  readonly method: string;
  /** The request path, including its query string. */
  readonly path: string;
  readonly headers: HeaderList;
  readonly body?: Uint8Array | undefined;
}

export interface PortResponse {
  readonly status: number;
  /** The response headers, with lower-case names. */
  readonly headers: HeaderList;
  readonly body: Uint8Array;
}

/** Maximum number of concurrent requests, which matches a browser's limit per host. */
const MAX_CONCURRENT_REQUESTS = 6;
const MAX_QUEUED_REQUESTS = 2_000;
const MAX_HEADERS = 256;

export class PortHttpClient {
  readonly #dial: () => Promise<PortStream>;
  readonly #headers: HeaderList;
  readonly #all = new Set<Connection>();
  readonly #idle: Connection[] = [];
  readonly #waiting: (() => void)[] = [];
  #busy = 0;
  #isClosed = false;

  /** `headers` are sent with every request, and override request headers of the same name. */
  constructor(dial: () => Promise<PortStream>, headers: HeaderList) {
    this.#dial = dial;
    this.#headers = headers;
  }

  async fetch(request: PortRequest): Promise<PortResponse> {
    if (this.#waiting.length === MAX_QUEUED_REQUESTS)
      throw new DekuperError("PEER_UNREACHABLE", "Too many requests wait for the worker's port.");
    if (this.#busy < MAX_CONCURRENT_REQUESTS) this.#busy++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      for (;;) {
        const used = this.#idle.pop();
        const connection = used ?? (await this.#open());
        const { received } = connection;
        try {
          return await this.#exchange(connection, request);
        } catch (error) {
          this.drop(connection);
          // Retry only if a reused connection failed without a response: the server closed it while it was idle.
          if (used === undefined || connection.received > received) throw error;
        }
      }
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#busy--;
      else next();
    }
  }

  /** Sends an HTTP Upgrade request on a dedicated connection, which the caller must close with `drop`. */
  async upgrade(path: string, headers: HeaderList): Promise<{ connection: Connection; headers: HeaderList }> {
    const connection = await this.#open();
    try {
      const answer = await this.#ask(connection, { method: "GET", path, headers });
      if (answer.status !== 101) throw malformedResponseError(`the status ${answer.status} for a WebSocket`);
      return { connection, headers: answer.headers };
    } catch (error) {
      this.drop(connection);
      throw error;
    }
  }

  drop(connection: Connection): void {
    this.#all.delete(connection);
    connection.close();
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#all) this.drop(connection);
  }

  async #open(): Promise<Connection> {
    const connection = this.#isClosed ? undefined : new Connection(await this.#dial());
    if (connection === undefined || this.#isClosed) {
      connection?.close();
      throw new DekuperError("PEER_UNREACHABLE", "The page has closed its connections to the worker's port.");
    }
    this.#all.add(connection);
    return connection;
  }

  async #exchange(connection: Connection, request: PortRequest): Promise<PortResponse> {
    const { status, headers } = await this.#ask(connection, request);
    const isEmpty = request.method === "HEAD" || status === 204 || status === 304;
    const length = isEmpty ? "0" : headerOf(headers, "content-length");
    const isChunked = !isEmpty && headerOf(headers, "transfer-encoding") === "chunked";
    const body =
      length !== undefined && !isChunked
        ? await connection.bytes(Number(length))
        : await readToEnd(isChunked ? () => readChunk(connection) : () => connection.some());
    const lasts = (length !== undefined || isChunked) && headerOf(headers, "connection") !== "close";
    if (lasts) this.#idle.push(connection);
    else this.drop(connection);
    return { status, headers, body };
  }

  async #ask(connection: Connection, { method, path, headers, body = new Uint8Array() }: PortRequest) {
    const sized: HeaderList = method === "GET" ? [] : [["content-length", `${body.length}`]];
    const all = new Map(
      [...headers, ...this.#headers, ...sized].map(([name, value]) => [name.toLowerCase(), value]),
    );
    const lines = [`${method} ${path} HTTP/1.1`, ...[...all].map((header) => header.join(": "))];
    if (lines.some((line) => /[\r\n]/.test(line)))
      throw new DekuperError("USAGE", "A request has a line break in its head.");
    await connection.write(stringToBytes(`${lines.join("\r\n")}\r\n\r\n`), body);
    const status = Number(/^HTTP\/1\.[01] (\d{3})/.exec(await connection.line())?.[1]);
    if (Number.isNaN(status)) throw malformedResponseError("something other than HTTP");
    return { status, headers: await readHeaders(connection) };
  }
}

export const headerOf = (headers: HeaderList, name: string): string | undefined =>
  headers.find(([other]) => other === name)?.[1];

async function readHeaders(connection: Connection): Promise<HeaderList> {
  const headers: [string, string][] = [];
  for (let line = await connection.line(); line !== ""; line = await connection.line()) {
    const [, name, value = ""] = /^([\w-]+):\s*(.*)$/.exec(line) ?? [];
    if (name === undefined || headers.length === MAX_HEADERS) throw malformedResponseError("a wrong header");
    headers.push([name.toLowerCase(), value]);
  }
  return headers;
}

/** Reads one chunk of a chunked response body. The final chunk is empty. */
async function readChunk(connection: Connection): Promise<Uint8Array> {
  const chunk = await connection.bytes(Number.parseInt(await connection.line(), 16));
  await readHeaders(connection); // skips the chunk's line ending, or the trailers
  return chunk;
}

async function readToEnd(next: () => Promise<Uint8Array>): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  let size = 0;
  for (let part = await next(); part.length > 0; part = await next()) {
    size += part.length;
    if (size > MAX_MESSAGE_BYTES) throw malformedResponseError("too large a message");
    parts.push(part);
  }
  return concatBytes(parts);
}
