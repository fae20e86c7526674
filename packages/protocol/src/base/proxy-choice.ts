/** Chooses the HTTP proxy for a host from the environment variables, and describes proxy failures. */
import { isInRange } from "./address-scope.ts";
import { DekuperError } from "./errors.ts";

export type Env = Readonly<Record<string, string | undefined>>;

/** Returns the normalized proxy variables, with localhost added to `NO_PROXY`, or undefined if no proxy is set. */
export function proxyVariablesOf(env: Env): Record<string, string> | undefined {
  const [secure, plain] = [env.https_proxy || env.HTTPS_PROXY, env.http_proxy || env.HTTP_PROXY];
  if (!secure && !plain) return undefined;
  const others = env.no_proxy || env.NO_PROXY || "";
  return {
    ...(secure && { HTTPS_PROXY: normalizeProxyUrl(secure, "HTTPS_PROXY") }),
    ...(plain && { HTTP_PROXY: normalizeProxyUrl(plain, "HTTP_PROXY") }),
    NO_PROXY:
      others.trim() === "*"
        ? "*"
        : ["localhost,127.0.0.1,::1,[::1],0.0.0.0", others].filter(Boolean).join(","),
  };
}

function normalizeProxyUrl(proxy: string, key: string): string {
  const url = proxy.includes("://") ? proxy : `http://${proxy}`;
  if (URL.canParse(url) && !/%(?![0-9a-f]{2})/i.test(url)) return url;
  // The message leaves the value out, because it may hold a password.
  throw new DekuperError("CONFIG_INVALID", `${key} is no address of a proxy.`, {
    details: { key },
    hint: "Write http://HOST:PORT or http://USER:PASSWORD@HOST:PORT. In a password, write # as %23, / as %2F and % as %25.",
  });
}

/** Returns the HTTP proxy for a host, or undefined to connect directly. Set `isPlain` for an `http://` URL. */
export function proxyFor(host: string, port: number, env: Env, isPlain = false): URL | undefined {
  const { HTTPS_PROXY, HTTP_PROXY, NO_PROXY = "" } = proxyVariablesOf(env) ?? {};
  const named = isPlain ? HTTP_PROXY : (HTTPS_PROXY ?? HTTP_PROXY);
  if (named === undefined || !/^https?:/i.test(named)) return undefined;
  const exceptions = NO_PROXY.toLowerCase().split(/[,\s]+/);
  return exceptions.some((entry) => matchesNoProxyEntry(entry, host.toLowerCase(), port))
    ? undefined
    : new URL(named);
}

/** Matches a `NO_PROXY` entry: `*`, a CIDR range, or a domain (including subdomains) or IP address with an optional port. */
function matchesNoProxyEntry(entry: string, host: string, port: number): boolean {
  if (entry.includes("/")) return isInRange(host, entry);
  const name = entry.replace(/^\*?\./, "");
  const names = [host, `${host}:${port}`, `[${host}]`, `[${host}]:${port}`];
  return entry === "*" || names.some((own) => own === name || own.endsWith(`.${name}`));
}

/**
 * Describes why a proxy did not connect to `target`. `answer` is its HTTP status, with optional text, or the connection
 * error.
 */
export function proxyWords(proxy: URL, target: string, answer: string): string {
  if (!/^\d{3}\b/.test(answer)) return `The proxy ${proxy.host} does not answer (${answer})`;
  if (!answer.startsWith("407")) return `The proxy ${proxy.host} refuses ${target} (${answer})`;
  return `The proxy ${proxy.host} ${proxy.username ? "refuses your" : "wants a"} user name and password (407)`;
}
