import { lookup } from "node:dns";
import http from "node:http";
import { Agent, type AgentOptions } from "node:https";
import type { LookupFunction } from "node:net";

type Env = Readonly<Record<string, string | undefined>>;

/** Returns the proxy variables of an environment, with this machine among the exceptions. Undefined if it names no proxy. */
export function proxyEnvOf(env: Env = process.env): Record<string, string> | undefined {
  const [secure, plain] = [env.https_proxy || env.HTTPS_PROXY, env.http_proxy || env.HTTP_PROXY];
  if (!secure && !plain) return undefined;
  const urlOf = (proxy: string) => (proxy.includes("://") ? proxy : `http://${proxy}`);
  const others = env.no_proxy || env.NO_PROXY || "";
  return {
    ...(secure && { HTTPS_PROXY: urlOf(secure) }),
    ...(plain && { HTTP_PROXY: urlOf(plain) }),
    NO_PROXY:
      others.trim() === "*"
        ? "*"
        : ["localhost,127.0.0.1,::1,[::1],0.0.0.0", others].filter(Boolean).join(","),
  };
}

/** Makes `fetch` and Node's own agents of this process follow `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. Does nothing before Node 24.14. */
export function useProxy(env: Env = process.env): void {
  const proxyEnv = proxyEnvOf(env);
  if (proxyEnv !== undefined)
    (http as { setGlobalProxyFromEnv?(env: Env): unknown }).setGlobalProxyFromEnv?.(proxyEnv);
}

/** An agent for HTTPS, and the check to make before each request with it. */
export interface GuardedAgent {
  readonly agent: Agent;
  check(host: string): Promise<void>;
}

/**
 * Makes an agent that reaches only what `guard` resolves. A proxy resolves names itself, so behind one `check` asks the guard
 * first. A name that this machine cannot resolve is left to the proxy and to the host's certificate.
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
