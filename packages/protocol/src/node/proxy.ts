import { lookup } from "node:dns";
import http from "node:http";
import { Agent, type AgentOptions } from "node:https";
import type { LookupFunction } from "node:net";
import { isDeepStrictEqual } from "node:util";
import { type Env, proxyFor, proxyVariablesOf, proxyWords } from "../base/proxy-choice.ts";
import { setLabTunnel } from "../chain/lab-fetch.ts";
import { tunnelTo } from "./tunnel.ts";

/** Returns the normalized proxy variables, with localhost added to `NO_PROXY`, or undefined if no proxy is set. */
export const proxyEnvOf = (env: Env = process.env): Record<string, string> | undefined =>
  proxyVariablesOf(env);

/** The proxy variables that are in effect for this process. */
let activeProxyEnv: Env | undefined;

/**
 * Makes `fetch`, `labFetch`, `WebSocket` and Node's global HTTP agents honour `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.
 * Throws `CONFIG_INVALID` if a proxy URL is invalid.
 */
export function useProxy(env: Env = process.env): void {
  const proxyEnv = proxyEnvOf(env);
  setLabTunnel(tunnelTo);
  if (proxyEnv === undefined || isDeepStrictEqual(proxyEnv, activeProxyEnv)) return;
  http.setGlobalProxyFromEnv(proxyEnv as http.ProxyEnv);
  if (activeProxyEnv === undefined) {
    const { fetch } = globalThis;
    globalThis.fetch = (input, init) =>
      fetch(input, init).catch((error: Error) => {
        throw explainProxyError(error, input instanceof Request ? input.url : `${input}`);
      });
  }
  activeProxyEnv = proxyEnv;
}

/** `fetch` says only "fetch failed". If the proxy is the cause, this returns an error of the same type that names it. */
function explainProxyError(error: Error, address: string): Error {
  const url = URL.parse(address);
  if (url === null) return error;
  const isPlain = url.protocol === "http:";
  const port = Number(url.port) || (isPlain ? 80 : 443);
  const proxy = proxyFor(url.hostname, port, activeProxyEnv ?? {}, isPlain);
  if (proxy === undefined) return error;
  for (let cause = error?.cause; cause instanceof Error; cause = cause.cause) {
    const { code = "", message } = cause as NodeJS.ErrnoException;
    const answer = /^Proxy .*\((\d+)\)/.exec(message)?.[1] ?? CONNECT_ERROR_PATTERN.exec(code)?.[0];
    if (answer === undefined) continue;
    // Set the message on both, because viem shows the cause's message while other callers show the error's.
    const words = proxyWords(proxy, `${url.hostname}:${port}`, answer);
    return new TypeError(words, {
      cause: Object.assign(new Error(words, { cause }), { code, proxy: proxy.host }),
    });
  }
  return error;
}

const CONNECT_ERROR_PATTERN =
  /^(ECONNREFUSED|E(HOST|NET)UNREACH|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$/;

/** An agent for HTTPS, and the check to make before each request with it. */
export interface GuardedAgent {
  readonly agent: Agent;
  check(host: string): Promise<void>;
}

/**
 * Creates an HTTPS agent that connects only to addresses that the `guard` DNS lookup allows. A proxy resolves names
 * itself, so when a proxy is set, `check` runs the guard before the request. For a name that cannot be resolved locally,
 * it relies on the proxy and on the host's certificate.
 */
export function guardedAgent(
  guard: LookupFunction,
  options: AgentOptions = {},
  env: Env = process.env,
): GuardedAgent {
  const proxyEnv = proxyEnvOf(env);
  const proxy = URL.parse(proxyEnv?.HTTPS_PROXY ?? "")?.hostname;
  if (proxy === undefined)
    return { agent: new Agent({ ...options, lookup: guard }), check: async () => undefined };
  const exempting: LookupFunction = (host, ...rest) =>
    (host === proxy ? (lookup as LookupFunction) : guard)(host, ...rest);
  return {
    agent: new Agent({ ...options, proxyEnv, lookup: exempting } as AgentOptions),
    check: (host) =>
      new Promise((resolve, reject) =>
        guard(host, {}, (error) =>
          error === null || (error.syscall === "getaddrinfo" && host !== proxy) ? resolve() : reject(error),
        ),
      ),
  };
}
