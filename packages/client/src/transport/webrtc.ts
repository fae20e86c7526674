import { type Transport, transportSymbol } from "@libp2p/interface";
import type { Multiaddr } from "@multiformats/multiaddr";
import type { TransportFactory } from "./libp2p.ts";

type WebRtcSettings = { rtcConfiguration: { iceServers: { urls: string }[] } };

/** Loads the package `@libp2p/webrtc`. */
export type LoadWebRtc = () => Promise<{
  webRTC(settings: WebRtcSettings): TransportFactory;
  webRTCDirect(settings: WebRtcSettings): TransportFactory;
  /** Called after the client's connections have been stopped. */
  release?(): void;
}>;

/**
 * Returns a WebRTC transport for NAT traversal and, if `direct` is set, a WebRTC Direct transport for open UDP ports. Each
 * loads its code on its first dial.
 */
export function webRtcTransports(
  load: LoadWebRtc,
  settings: WebRtcSettings,
  direct: boolean,
): TransportFactory[] {
  const noStun = { rtcConfiguration: { iceServers: [] } };
  return [
    lazyTransport("webrtc", load, ({ webRTC }) => webRTC(settings)),
    ...(direct ? [lazyTransport("webrtc-direct", load, ({ webRTCDirect }) => webRTCDirect(noStun))] : []),
  ];
}

function lazyTransport(
  protocol: string,
  load: LoadWebRtc,
  choose: (library: Awaited<ReturnType<LoadWebRtc>>) => TransportFactory,
): TransportFactory {
  const isOurs = (address: Multiaddr) => address.getComponents().some(({ name }) => name === protocol);
  return (components) => {
    let loaded: Promise<Transport> | undefined;
    let release: (() => void) | undefined;
    const start = async () => {
      const library = await load();
      release = library.release;
      return choose(library)(components);
    };
    return {
      [transportSymbol]: true,
      [Symbol.toStringTag]: protocol,
      dial: async (address, options) => {
        loaded ??= start();
        return (await loaded).dial(address, options);
      },
      start: () => undefined,
      stop: () => undefined,
      afterStop: () => release?.(),
      dialFilter: (addresses) => addresses.filter(isOurs),
      listenFilter: () => [],
      createListener: () => {
        throw new Error("A client listens on no address.");
      },
    };
  };
}
