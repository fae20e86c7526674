/** Adds proxy support to libp2p's transports. Each reports why the proxy failed, because libp2p's own error omits the cause. */
import type { Socket } from "node:net";
import { DekuperError, directHost, proxyFor } from "@dekuper/protocol/thread";
import { type Target, tunnelTo } from "@dekuper/protocol/tunnel";
import type { DialTransportOptions, Transport } from "@libp2p/interface";
import { tcp } from "@libp2p/tcp";
import { webSockets } from "@libp2p/websockets";
import type { Multiaddr } from "@multiformats/multiaddr";
import type { TransportFactory } from "../transport/libp2p.ts";
import { PROXY_FAILED } from "../transport/retries.ts";

/** The private method that both transports use to connect. It is overridden because they offer no option for that. */
interface TransportInternals<Opened> {
  _connect(address: Multiaddr, options: DialTransportOptions): Promise<Opened>;
}

export const proxiedTcp: TransportFactory = (components) => {
  const transport = tcp()(components) as Transport & TransportInternals<Socket>;
  const directly = transport._connect.bind(transport);
  transport._connect = (address, options) => {
    const target = targetOf(address);
    const tunnel = target && tunnelTo(target, options.signal, (error) => reportProxyFailure(options, error));
    return tunnel ?? directly(address, options);
  };
  return transport;
};

/** With TLS, the `WebSocket` of Node.js honours `useProxy`, but never says why it failed. */
export const proxiedWebSockets: TransportFactory = (components) => {
  const transport = webSockets()(components) as Transport & TransportInternals<unknown>;
  const open = transport._connect.bind(transport);
  transport._connect = async (address, options) => {
    const target = targetOf(address);
    const isPlain = !/\/(tls|wss)\b/.test(address.toString());
    const proxy = target && proxyFor(target.host, target.port, process.env, isPlain)?.host;
    if (target === undefined || proxy === undefined) return open(address, options);
    try {
      if (!isPlain) return await open(address, options);
      const { openPlainWebSocket } = await import("@dekuper/protocol/web-socket");
      const path = address.getComponents().find(({ name }) => name === "http-path")?.value;
      return await openPlainWebSocket(target, path, options.signal);
    } catch (error) {
      const message = `The proxy ${proxy} gives no WebSocket to ${target.host}:${target.port}.`;
      reportProxyFailure(options, new DekuperError("PEER_UNREACHABLE", message, { details: { proxy } }));
      throw error;
    }
  };
  return transport;
};

function targetOf(address: Multiaddr): Target | undefined {
  const parts = address.getComponents();
  const host = directHost(parts);
  return host === undefined
    ? undefined
    : { host, port: Number(parts.find(({ name }) => name === "tcp")?.value) };
}

function reportProxyFailure({ onProgress }: DialTransportOptions, detail: DekuperError): void {
  onProgress?.({ type: PROXY_FAILED, detail } as never);
}
