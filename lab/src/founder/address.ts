/** Where others reach a lab's server and its chain. */
import { isIP, isIPv6 } from "node:net";
import { DekuperError } from "@dekuper/protocol";

const HOST_NAME = /^(?=.{1,253}$)(?:[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?(?:\.|$))+$/i;
/** Wildcard, link-local, multicast, broadcast and IPv4-mapped addresses. */
const UNDIALLABLE = /^(0\.|169\.254\.|2(2[4-9]|[3-5]\d)\.|::$|::ffff:|fe[89ab]\w:|ff\w\w:)/;

/** Returns the https origin for `--host` and `--port`. */
export function originOf(typed: string | undefined, port: string): string {
  const hint =
    "Give the name or IP address at which the others reach this machine, such as --host gpu1.example.org.";
  if (!typed) throw new DekuperError("USAGE", "--host is missing.", { hint });
  if (!/^[1-9]\d*$/.test(port) || Number(port) > 65_535)
    throw new DekuperError(
      "USAGE",
      `--port: got ${JSON.stringify(port)}, expected a number from 1 to 65535.`,
    );
  const host = typed.replace(/^\[(.*)\]$/, "$1").replace(/\.$/, "");
  const url = URL.parse(`https://${isIPv6(host) ? `[${host}]` : host}:${port}`);
  // A URL would turn 10.1 into 10.0.0.1.
  if (url === null || !(isIPv6(host) || (HOST_NAME.test(host) && url.hostname === host.toLowerCase())))
    throw new DekuperError(
      "USAGE",
      `--host: got ${JSON.stringify(typed)}, expected only a name or an IP address.`,
      {
        hint: `${hint} A port goes into --port.`,
      },
    );
  if (isIP(host) && UNDIALLABLE.test(hostOf(url.origin)))
    throw new DekuperError("USAGE", `--host: a lab cannot be reached at ${host}.`, { hint });
  return url.origin;
}

/** Without the brackets of an IPv6 address. */
export const hostOf = (url: string): string => new URL(url).hostname.replace(/^\[|\]$/g, "");

export const portOf = (url: string): number => Number(new URL(url).port || 443);

export const isLoopback = (url: string): boolean => /^(localhost|127(\.\d+){3}|::1)$/.test(hostOf(url));

/** Checks `--rpc-url`, which goes into the network file. No message repeats it, because it may hold a secret. */
export function checkRpcUrl(text: string, labUrl: string): void {
  const url = URL.parse(text);
  const hint =
    "Give an RPC that all members may use. Your own goes into DEKUPER_RPC_URL, and is not published.";
  if (url === null || !/^https?:\/\//.test(text))
    throw new DekuperError("USAGE", "--rpc-url must begin with https:// or http://.", { hint });
  if (url.username || url.password)
    throw new DekuperError("USAGE", "--rpc-url holds a login, which the network file would publish.", {
      hint,
    });
  if (isLoopback(text) && !isLoopback(labUrl))
    throw new DekuperError("USAGE", `--rpc-url: other machines cannot reach ${url.origin}.`, { hint });
}

/** Vendors put API keys into the path or the query. */
export function mayHoldSecret(rpcUrl: string): boolean {
  const { pathname, search } = new URL(rpcUrl);
  return pathname + search !== "/";
}
