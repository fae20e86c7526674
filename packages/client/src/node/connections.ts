import { holdDataChannels, openInThread, useProxy } from "@dekuper/protocol/node";
import { type ConnectionOptions, createConnections, type PeerConnections } from "../transport/connections.ts";
import type { LoadWebRtc } from "../transport/webrtc.ts";
import { openChunkConnection } from "./chunk-connection.ts";
import { owningSockets } from "./owned-sockets.ts";
import { proxiedTcp, proxiedWebSockets } from "./proxied-transports.ts";

const webRtc: LoadWebRtc = async () => {
  // Inside `try`, bundlers do without these packages.
  try {
    const transports = await import("@libp2p/webrtc");
    const release = holdDataChannels(
      await import("node-datachannel"),
      await import("node-datachannel/polyfill"),
    );
    return { ...transports, release };
  } catch (cause) {
    throw new Error("WebRTC is not installed.", { cause });
  }
};

/**
 * Creates a client's links with all transports of Node: TCP, WebSockets, TLS for parts, and WebRTC if its package is installed.
 * If the process has `HTTPS_PROXY` or `HTTP_PROXY`, the links follow them, and from then on so does its `fetch`.
 */
export function createNodeConnections(
  options: Omit<ConnectionOptions, "transports" | "webRtc" | "openPartLine" | "openPart">,
): PeerConnections {
  useProxy();
  return createConnections({
    ...options,
    transports: [proxiedTcp, proxiedWebSockets].map(owningSockets),
    webRtc,
    openPartLine: openChunkConnection,
    openPart: openInThread,
  });
}
