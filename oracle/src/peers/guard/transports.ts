/**
 * Applies the dial policy inside libp2p's transports, which every dial passes, whether its address comes from the registry,
 * a peer, a relay or hole punching. libp2p's connection gater cannot do this: it sees a name before it is resolved.
 */

import { addAbortListener } from "node:events";
import { isIP, type LookupFunction } from "node:net";
import { DekuperError, directHost } from "@dekuper/protocol";
import { proxyFor } from "@dekuper/protocol/thread";
import { openPlainWebSocket, openWebSocket } from "@dekuper/protocol/web-socket";
import type { DialTransportOptions, Transport } from "@libp2p/interface";
import { webSockets } from "@libp2p/websockets";
import type { Multiaddr } from "@multiformats/multiaddr";
import type { DialPolicy } from "./policy.ts";

interface CheckedDialOptions extends DialTransportOptions {
  /** The allowed addresses of the multiaddr's host. Unset if it needs no check. */
  readonly checked?: readonly [string, ...string[]];
  /** Answers with `checked`. The TCP transport passes it on to `net.connect`. */
  readonly lookup?: LookupFunction;
}

/** Guards TCP, WebRTC Direct or `pinnedWebSockets`. */
export function guarded<Components>(
  create: (components: Components) => Transport,
  policy: DialPolicy,
): (components: Components) => Transport {
  return (components) => {
    const transport = create(components);
    const dial: (address: Multiaddr, options: CheckedDialOptions) => ReturnType<Transport["dial"]> =
      transport.dial.bind(transport);
    transport.dial = async (address, options) => {
      if (policy.isLocalNetwork || policy.isListedAddress(address.toString())) return dial(address, options);
      const isEndorsed = policy.isEndorsedAddress(address.toString());
      const checked = await unlessAborted(policy.resolve(hostOf(address), isEndorsed), options.signal);
      const found = checked.map((ip) => ({ address: ip, family: isIP(ip) }));
      const lookup: LookupFunction = (_, { all }, answer) =>
        process.nextTick(() => (all ? answer(null, found) : answer(null, checked[0], isIP(checked[0]))));
      return dial(address, { ...options, checked, lookup });
    };
    return transport;
  };
}

/** Overrides the transport's private method for connecting, because Node's own `WebSocket` would resolve the name again. */
export const pinnedWebSockets: ReturnType<typeof webSockets> = (components) => {
  const transport = webSockets()(components) as Transport & {
    _connect(address: Multiaddr, options: CheckedDialOptions): Promise<unknown>;
  };
  const connect = transport._connect.bind(transport);
  transport._connect = async (address, options) => {
    const { checked, lookup, signal } = options;
    const [host, port, ip] = [hostOf(address), Number(componentOf(address, "tcp")), checked?.[0]];
    const isPlain = !address.getComponents().some(({ name }) => name === "tls" || name === "wss");
    // A proxy gets the address, since it would resolve a name itself.
    if (isPlain && proxyFor(host, port, process.env, isPlain) !== undefined)
      return openPlainWebSocket({ host: ip ?? host, port }, componentOf(address, "http-path"), signal);
    if (ip === undefined) return connect(address, options);
    const name = componentOf(address, "sni") ?? host;
    const url = new URL(`${isPlain ? "ws" : "wss"}://${isIP(name) === 6 ? `[${name}]` : name}:${port}`);
    url.pathname = componentOf(address, "http-path") ?? "";
    // A URL reads more texts as an IP address than a multiaddr does, and an IP address skips the lookup.
    if (url.hostname.startsWith("[") || isIP(url.hostname) > 0)
      url.hostname = isIP(ip) === 6 ? `[${ip}]` : ip;
    return openWebSocket(url, { lookup }, signal);
  };
  return transport;
};

/** Throws for a multiaddr without a host, such as the path of a Unix socket, which the TCP transport would open. */
function hostOf(address: Multiaddr): string {
  const host = directHost(address.getComponents().slice(0, 1));
  if (!host) throw new DekuperError("PEER_UNREACHABLE", "The address does not begin with a host.");
  return host;
}

const componentOf = (address: Multiaddr, protocol: string): string | undefined =>
  address.getComponents().find(({ name }) => name === protocol)?.value;

/** A DNS lookup cannot be cancelled, but a stranger's slow name server must not hold up the queue of dials. */
function unlessAborted<Value>(work: Promise<Value>, signal: AbortSignal): Promise<Value> {
  return new Promise((resolve, reject) => {
    const listener = addAbortListener(signal, () => reject(signal.reason));
    work.then(resolve, reject).finally(() => listener[Symbol.dispose]());
  });
}
