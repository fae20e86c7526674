/**
 * Opens connections to nodes and to a lab's server through the proxy set in the environment. This module imports no schemas,
 * so that worker threads can use it.
 */
import { once } from "node:events";
import { request as plainRequest } from "node:http";
import { request as secureRequest } from "node:https";
import { connect, isIP, isIPv6, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { DekuperError } from "../base/errors.ts";
import { proxyFor, proxyWords } from "../base/proxy-choice.ts";

/** How long to wait for the proxy before also trying a direct connection, in milliseconds. */
const PROXY_HEAD_START_MS = 1_000;
/** Time limit for a direct connection, in milliseconds. A firewall may drop the packets silently. */
const DIRECT_CONNECT_TIMEOUT_MS = 2_000;

export interface Target {
  readonly host: string;
  readonly port: number;
}

/**
 * Connects to a host through its proxy. Returns undefined if no proxy applies, in which case the caller connects itself.
 * If the proxy refuses or is slow, a direct connection is tried too: many proxies allow only port 443, in networks that
 * leave other ports open. Throws `PEER_UNREACHABLE` with `details.proxy`, and calls `onRefused` with that error as soon as
 * the proxy fails.
 */
export function tunnelTo(
  { host: given, port }: Target,
  signal: AbortSignal,
  onRefused?: (error: DekuperError) => void,
): Promise<Socket> | undefined {
  // A local market's nodes announce their machine's loopback address, which has another name in a pod.
  const host = (given === "127.0.0.1" && process.env.DEKUPER_LOOPBACK) || given;
  const proxy = proxyFor(host, port, process.env);
  return proxy && raceProxyAndDirect(proxy, { host, port }, signal, onRefused);
}

async function raceProxyAndDirect(
  proxy: URL,
  target: Target,
  signal: AbortSignal,
  onRefused?: (error: DekuperError) => void,
): Promise<Socket> {
  signal.throwIfAborted();
  const decided = new AbortController();
  const until = AbortSignal.any([signal, decided.signal]);
  const proxied = connectThroughProxy(proxy, target, until);
  const refused = new Promise<void>((resolve) =>
    proxied.catch((error: DekuperError) => {
      if (!decided.signal.aborted) onRefused?.(error);
      resolve();
    }),
  );
  const direct = Promise.race([refused, sleep(PROXY_HEAD_START_MS, undefined, { signal: until })]).then(() =>
    connectDirectly(target, until),
  );
  try {
    const socket = await Promise.any([proxied, direct]);
    for (const route of [proxied, direct])
      route.then(
        (other) => other === socket || other.destroy(),
        () => undefined,
      );
    return socket.setNoDelay();
  } catch (error) {
    throw (error as AggregateError).errors[0];
  } finally {
    decided.abort();
  }
}

async function connectDirectly({ host, port }: Target, until: AbortSignal): Promise<Socket> {
  until.throwIfAborted();
  const socket = connect({ host, port }).on("error", () => undefined);
  const late = setTimeout(() => socket.destroy(new Error("no answer")), DIRECT_CONNECT_TIMEOUT_MS);
  try {
    await once(socket, "connect", { signal: until });
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    clearTimeout(late);
  }
}

async function connectThroughProxy(proxy: URL, { host, port }: Target, signal: AbortSignal): Promise<Socket> {
  const path = `${isIPv6(host) ? `[${host}]` : host}:${port}`;
  const failure = (answer: string) =>
    new DekuperError("PEER_UNREACHABLE", `${proxyWords(proxy, path, answer)}.`, {
      details: { proxy: proxy.host, target: path },
      hint: "Check HTTPS_PROXY and NO_PROXY. The proxy must allow CONNECT to the nodes' ports.",
    });
  const login = Buffer.from(decodeURIComponent(`${proxy.username}:${proxy.password}`)).toString("base64");
  const hostname = proxy.hostname.replace(/^\[|\]$/g, "");
  const isSecure = proxy.protocol === "https:";
  const request = (isSecure ? secureRequest : plainRequest)({
    hostname,
    port: proxy.port,
    servername: isIP(hostname) ? "" : hostname,
    agent: false,
    method: "CONNECT",
    path,
    headers: {
      host: path,
      connection: "keep-alive",
      ...(proxy.username && { "proxy-authorization": `Basic ${login}` }),
    },
  });
  request.on("error", () => undefined).end();
  const [{ statusCode, statusMessage }, socket, early] = await once(request, "connect", { signal }).catch(
    (error: NodeJS.ErrnoException) => {
      request.destroy();
      throw failure(signal.aborted ? `no connection to ${path} in time` : (error.code ?? error.message));
    },
  );
  socket.on("error", () => undefined);
  if (statusCode < 200 || statusCode > 299) {
    socket.destroy();
    throw failure(`${statusCode} ${statusMessage.replace(/[^ -~]/g, " ").slice(0, 200)}`.trim());
  }
  if (early.length > 0) socket.unshift(early);
  if (isSecure) socket.resetAndDestroy = socket.destroy; // libp2p calls this method, which throws on a TLS socket
  return socket;
}
