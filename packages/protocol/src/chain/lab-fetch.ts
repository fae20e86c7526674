/**
 * HTTPS to a lab's server, which is known by its certificate instead of an authority. The certificate counts for that origin alone,
 * so a network file cannot vouch for any other site. No byte of a request leaves before the certificate has been compared.
 *
 * A browser cannot pin a certificate, and reaches a lab through `dekuper app`. Node's modules are therefore loaded on first use.
 */
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import type { Lab } from "./deployment.ts";

const CONNECT_TIMEOUT_MS = 10_000;
const IDLE_TIMEOUT_MS = 30_000;
const BODILESS_STATUSES = [204, 205, 304];

type Socket = ReturnType<ReturnType<typeof process.getBuiltinModule<"node:net">>["connect"]>;
/** `cancel` ends a connection that is still being made, which would keep the process alive. */
type Server = { readonly host: string; readonly port: number; readonly cancel?: AbortSignal | undefined };
/** Connects through the proxy for a server. Returns undefined if it has none. */
type OpenTunnel = (server: Server, signal: AbortSignal) => Promise<Socket> | undefined;

let openTunnel: OpenTunnel | undefined;

/** Called by `useProxy`, because this module cannot import what a browser lacks. */
export function setLabTunnel(open: OpenTunnel): void {
  openTunnel = open;
}

/** A fingerprint that every server matches. It suits only a request without secrets whose answer is signed. */
export const ANY_CERTIFICATE = "any";

/** The `cause` of a pinned request's failure when another server answered. */
export class WrongCertificateError extends Error {
  constructor() {
    super("its certificate is not the lab's");
  }
}

/** Returns the SHA-256 of a PEM certificate's DER form, in lowercase hex. */
export function certificateFingerprint(pem: string): string {
  const der = atob(pem.replace(/-----[A-Z ]+-----|\s/g, ""));
  return bytesToHex(sha256(Uint8Array.from(der, (char) => char.charCodeAt(0))));
}

/** Returns a `fetch` that pins the lab's certificate, or the ordinary one for a market that is no lab. */
export function labFetch(lab: Pick<Lab, "url" | "certificate"> | undefined): typeof fetch {
  if (lab === undefined) return (input, init) => fetch(input, init);
  return pinnedFetch(lab.url, certificateFingerprint(lab.certificate));
}

/** Returns a `fetch` that accepts only one certificate from `url`'s origin, also behind a proxy. It follows no redirect there. */
export function pinnedFetch(url: string, fingerprint: string): typeof fetch {
  const { origin } = new URL(url);
  let send: ReturnType<typeof pinnedSender> | undefined;
  return async (input, init) => {
    const target = new URL(input instanceof Request ? input.url : input);
    if (target.origin !== origin || !globalThis.process?.getBuiltinModule) return fetch(input, init);
    send ??= pinnedSender(fingerprint);
    // A request's own signal stops following the caller's once the request has been garbage-collected.
    const request = new Request(input, init);
    return send(request, init?.signal ?? request.signal);
  };
}

function pinnedSender(fingerprint: string): (request: Request, signal: AbortSignal) => Promise<Response> {
  const https = process.getBuiltinModule("node:https");
  const { Readable } = process.getBuiltinModule("node:stream");
  const agent = new https.Agent({ keepAlive: true, timeout: IDLE_TIMEOUT_MS });
  agent.createConnection = (options, done) => {
    const { host, port, cancel } = options as typeof options & Server;
    connectPinned({ host: `${host}`, port: Number(port), cancel }, fingerprint).then(
      (socket) => done?.(null, socket),
      done as (error: Error) => void,
    );
    return undefined;
  };
  return async (request, signal) => {
    const body = request.body === null ? undefined : new Uint8Array(await request.arrayBuffer());
    signal.throwIfAborted();
    return new Promise((resolve, reject) => {
      const options = {
        agent,
        signal,
        cancel: signal,
        method: request.method,
        headers: Object.fromEntries(request.headers),
      };
      // Node reports an abort only once the connection is made.
      const abort = (): void => reject(signal.reason);
      signal.addEventListener("abort", abort);
      https
        .request(request.url, options, (response) => {
          const { statusCode: status = 0, headersDistinct } = response;
          const headers = new Headers();
          const hasBody = request.method !== "HEAD" && !BODILESS_STATUSES.includes(status);
          if (!hasBody) response.resume();
          try {
            for (const [name, values = []] of Object.entries(headersDistinct))
              for (const value of values) headers.append(name, value);
            const stream = hasBody ? (Readable.toWeb(response) as unknown as ReadableStream) : null;
            resolve(new Response(stream, { status, headers }));
          } catch (cause) {
            response.destroy();
            reject(new TypeError("fetch failed", { cause }));
          }
        })
        .on("error", (cause) => reject(new TypeError(cause.message || "fetch failed", { cause })))
        .on("close", () => signal.removeEventListener("abort", abort))
        .end(body);
    });
  };
}

/** Falls back to a direct connection if the proxy's tunnel leads elsewhere, as that of a proxy which inspects TLS does. */
async function connectPinned(server: Server, fingerprint: string): Promise<Socket> {
  const limits = [AbortSignal.timeout(CONNECT_TIMEOUT_MS), ...(server.cancel ? [server.cancel] : [])];
  const tunnel = await openTunnel?.(server, AbortSignal.any(limits));
  if (tunnel === undefined) return handshake(server, fingerprint);
  return handshake(server, fingerprint, tunnel).catch((error: unknown) =>
    handshake(server, fingerprint).catch(() => Promise.reject(error)),
  );
}

function handshake({ cancel, ...server }: Server, fingerprint: string, tunnel?: Socket): Promise<Socket> {
  const { connect } = process.getBuiltinModule("node:tls");
  const socket = connect({ ...server, socket: tunnel, rejectUnauthorized: false }).setNoDelay();
  const timer = setTimeout(() => socket.destroy(new Error("connection timed out")), CONNECT_TIMEOUT_MS);
  const abort = (): void => void socket.destroy(new Error("the request was cancelled"));
  cancel?.addEventListener("abort", abort);
  return new Promise<Socket>((resolve, reject) => {
    if (cancel?.aborted) abort();
    socket.once("error", reject).once("secureConnect", () => {
      const { raw } = socket.getPeerCertificate();
      if (raw !== undefined && [bytesToHex(sha256(raw)), ANY_CERTIFICATE].includes(fingerprint))
        resolve(socket);
      else socket.destroy(new WrongCertificateError());
    });
  }).finally(() => {
    clearTimeout(timer);
    cancel?.removeEventListener("abort", abort);
  });
}
