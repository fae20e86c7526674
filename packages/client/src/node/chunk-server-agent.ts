import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { Agent, type RequestOptions, request } from "node:https";
import type { Duplex } from "node:stream";
import { finished } from "node:stream/promises";
import type { ConnectionOptions } from "node:tls";
import { DekuperError, MAX_SEALED_BYTES, type PartServerWay } from "@dekuper/protocol/thread";
import { type Target, tunnelTo } from "@dekuper/protocol/tunnel";
import { OWN_CONNECTIONS } from "../base/transfer-window.ts";
import { toUnreachableError } from "../transport/retries.ts";

/** Maximum time without a byte in either direction, in milliseconds. */
export const IDLE_TIMEOUT_MS = 60_000;
/** Number of bytes to upload between two progress reports. */
const PROGRESS_STEP_BYTES = 256 * 1024;

export interface ChunkServerRequest {
  readonly method: "HEAD" | "GET" | "POST" | "PUT";
  readonly path: string;
  readonly signal: AbortSignal;
  readonly body?: Uint8Array;
  readonly onSent?: (bytes: number) => void;
}

/** An HTTPS agent that can tunnel through a proxy. Node.js does not pass `signal` to agents, so requests repeat it as `until`. */
class TunnellingAgent extends Agent {
  override createConnection(
    options: RequestOptions & Target & { readonly until: AbortSignal },
    done: (error: Error | null, socket: Duplex) => void,
  ): Duplex | null | undefined {
    const tunnel = tunnelTo(options, AbortSignal.any([options.until, AbortSignal.timeout(IDLE_TIMEOUT_MS)]));
    if (tunnel === undefined) return super.createConnection(options);
    tunnel
      .then((socket) => super.createConnection({ ...options, socket } as RequestOptions) as Duplex)
      .then((socket) => done(null, socket), done as (error: Error) => void);
    return undefined;
  }
}

/** A pool of connections to a node's chunk server. It imports no schemas, so that worker threads can use it. */
export class ChunkServerAgent {
  private readonly agent: Agent;
  private readonly server: { readonly host: string; readonly port: number };
  private readonly ticket: Readonly<Record<string, string>>;

  constructor(route: PartServerWay) {
    this.ticket = authHeadersOf(route);
    this.server = { host: route.host, port: route.port };
    this.agent = new TunnellingAgent({
      ...tlsOptionsOf(route),
      keepAlive: true,
      maxSockets: OWN_CONNECTIONS.mostTransfers,
      maxCachedSessions: 0, // a resumed session does not identify the client
    });
  }

  close(): void {
    this.agent.destroy();
  }

  /** Sends a request. Throws `PEER_UNREACHABLE` or `TIMED_OUT`. If the node refuses, the response says why. */
  async ask({
    method,
    path,
    signal,
    body,
    onSent,
  }: ChunkServerRequest): Promise<{ isFine: boolean; bytes: Uint8Array }> {
    const headers = { ...this.ticket, "content-length": body?.length ?? 0 };
    const options = { ...this.server, agent: this.agent, method, path, headers, signal, until: signal };
    const sent = request(options);
    sent.setTimeout(IDLE_TIMEOUT_MS, () =>
      sent.destroy(new DekuperError("TIMED_OUT", `The node was silent for ${IDLE_TIMEOUT_MS / 1000} s.`)),
    );
    const answered = once(sent, "response") as Promise<[IncomingMessage]>;
    answered.catch(() => undefined);
    try {
      for (let at = 0; body !== undefined && at < body.length; at += PROGRESS_STEP_BYTES) {
        const piece = body.subarray(at, at + PROGRESS_STEP_BYTES);
        const written = new Promise<void>((resolve) => sent.write(piece, () => resolve()));
        await Promise.race([written, answered]); // a failed write surfaces through `answered`
        onSent?.(at + piece.length);
      }
      sent.end();
      const [answer] = await answered;
      const bytes = method === "HEAD" ? new Uint8Array() : await readResponseBody(answer);
      return { isFine: answer.statusCode === 200, bytes };
    } catch (error) {
      sent.destroy();
      throw toUnreachableError(error, "The node's chunk store closed the connection");
    }
  }
}

/** Returns TLS options that accept only the server's own certificate, under any host name. */
export function tlsOptionsOf({ certificate }: PartServerWay): ConnectionOptions {
  return {
    minVersion: "TLSv1.3",
    ca: `-----BEGIN CERTIFICATE-----\n${certificate.replace(/.{64}(?!$)/g, "$&\n")}\n-----END CERTIFICATE-----\n`,
    checkServerIdentity: () => undefined,
  };
}

/** Returns the authorization header for each request. */
export const authHeadersOf = ({ identity, key }: PartServerWay): Record<string, string> => ({
  authorization: `Bearer ${identity} ${key}`,
});

/** Reads a response body, which must not be larger than a chunk. */
async function readResponseBody(answer: IncomingMessage): Promise<Uint8Array> {
  const size = Number(answer.headers["content-length"]);
  const wrong = () =>
    new DekuperError("BLOB_CORRUPT", "The node's answer is longer than a part, or not as long as it said.");
  if (!(size <= MAX_SEALED_BYTES)) throw wrong();
  const whole = new Uint8Array(size);
  let at = 0;
  // An async iterator would concatenate the buffers first, which costs an extra copy.
  answer.on("data", (bytes: Uint8Array) => {
    if (at + bytes.length > size) return answer.destroy(wrong());
    whole.set(bytes, at);
    at += bytes.length;
  });
  await finished(answer);
  if (at < size) throw wrong();
  return whole;
}
