import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { Agent, type RequestOptions, request } from "node:https";
import type { Duplex } from "node:stream";
import { finished } from "node:stream/promises";
import type { ConnectionOptions } from "node:tls";
import { DekuperError, MAX_SEALED_BYTES, type PartServerWay, partServerTls } from "@dekuper/protocol/thread";
import { AT_ONCE } from "../base/prefetch.ts";
import { unreachable } from "../transport/retries.ts";
import { type Target, tunnelTo } from "./tunnel.ts";

/** Maximum time without a byte in either direction, in milliseconds. */
export const IDLE_MS = 60_000;
/** Bytes of a part that are sent between two progress reports. */
const STEP_BYTES = 256 * 1024;

/** A request to a part server. */
export interface Asked {
  readonly method: "HEAD" | "GET" | "POST" | "PUT";
  readonly path: string;
  readonly signal: AbortSignal;
  readonly body?: Uint8Array;
  readonly onSent?: (bytes: number) => void;
}

/** Node gives no `signal` to an agent, so requests repeat theirs as `until`. */
class TunnellingAgent extends Agent {
  override createConnection(
    options: RequestOptions & Target & { readonly until: AbortSignal },
    done: (error: Error | null, socket: Duplex) => void,
  ): Duplex | null | undefined {
    const tunnel = tunnelTo(options, AbortSignal.any([options.until, AbortSignal.timeout(IDLE_MS)]));
    if (tunnel === undefined) return super.createConnection(options);
    tunnel
      .then((socket) => super.createConnection({ ...options, socket } as RequestOptions) as Duplex)
      .then((socket) => done(null, socket), done as (error: Error) => void);
    return undefined;
  }
}

/** Connections to a node's part server. It loads no schemas, so that threads can use it. */
export class ChunkServerAgent {
  private readonly agent: Agent;
  private readonly server: { readonly host: string; readonly port: number };
  private readonly ticket: Readonly<Record<string, string>>;

  constructor(way: PartServerWay) {
    this.ticket = ticketOf(way);
    this.server = { host: way.host, port: way.port };
    this.agent = new TunnellingAgent({
      ...tlsOf(way),
      keepAlive: true,
      maxSockets: AT_ONCE,
      maxCachedSessions: 0, // a resumed session does not identify the client
    });
  }

  close(): void {
    this.agent.destroy();
  }

  /** Sends a request. Throws `PEER_UNREACHABLE` or `TIMED_OUT`. If the node refuses, the response says why. */
  async ask({ method, path, signal, body, onSent }: Asked): Promise<{ isFine: boolean; bytes: Uint8Array }> {
    const headers = { ...this.ticket, "content-length": body?.length ?? 0 };
    const options = { ...this.server, agent: this.agent, method, path, headers, signal, until: signal };
    const sent = request(options);
    sent.setTimeout(IDLE_MS, () =>
      sent.destroy(new DekuperError("TIMED_OUT", `The node was silent for ${IDLE_MS / 1000} s.`)),
    );
    const answered = once(sent, "response") as Promise<[IncomingMessage]>;
    answered.catch(() => undefined);
    try {
      for (let at = 0; body !== undefined && at < body.length; at += STEP_BYTES) {
        const piece = body.subarray(at, at + STEP_BYTES);
        const written = new Promise<void>((resolve) => sent.write(piece, () => resolve()));
        await Promise.race([written, answered]); // the response reports failed requests
        onSent?.(at + piece.length);
      }
      sent.end();
      const [answer] = await answered;
      const bytes = method === "HEAD" ? new Uint8Array() : await bytesOf(answer);
      return { isFine: answer.statusCode === 200, bytes };
    } catch (error) {
      sent.destroy();
      throw unreachable(error, "The node's chunk store closed the connection");
    }
  }
}

/** TLS options that accept only the server's certificate, under any name. An older server has none. */
export function tlsOf({ certificate, ...way }: PartServerWay): ConnectionOptions {
  if (certificate === undefined) return partServerTls(way);
  return {
    minVersion: "TLSv1.3",
    ca: `-----BEGIN CERTIFICATE-----\n${certificate.replace(/.{64}(?!$)/g, "$&\n")}\n-----END CERTIFICATE-----\n`,
    checkServerIdentity: () => undefined,
  };
}

/** The headers of each request. An older server has checked the ticket in the handshake. */
export const ticketOf = ({ identity, key, certificate }: PartServerWay): Record<string, string> =>
  certificate === undefined ? {} : { authorization: `Bearer ${identity} ${key}` };

/** Reads a response's body, at most the size of a part. */
async function bytesOf(answer: IncomingMessage): Promise<Uint8Array> {
  const size = Number(answer.headers["content-length"]);
  const wrong = () =>
    new DekuperError("BLOB_CORRUPT", "The node's answer is longer than a part, or not as long as it said.");
  if (!(size <= MAX_SEALED_BYTES)) throw wrong();
  const whole = new Uint8Array(size);
  let at = 0;
  // An iterator would join the pieces first, which takes another copy.
  answer.on("data", (bytes: Uint8Array) => {
    if (at + bytes.length > size) return answer.destroy(wrong());
    whole.set(bytes, at);
    at += bytes.length;
  });
  await finished(answer);
  if (at < size) throw wrong();
  return whole;
}
