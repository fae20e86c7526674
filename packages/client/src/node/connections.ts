import { lookup } from "node:dns/promises";
import { holdDataChannels, openInThread, useProxy } from "@dekuper/protocol/node";
import { proxyFor } from "@dekuper/protocol/thread";
import { type ConnectionOptions, createLinks, type PeerConnections } from "../transport/connections.ts";
import type { ResolveHost } from "../transport/lab-guard.ts";
import type { LoadWebRtc } from "../transport/webrtc.ts";
import { openChunkConnection } from "./chunk-connection.ts";
import { withSocketCleanup } from "./owned-sockets.ts";
import { proxiedTcp, proxiedWebSockets } from "./proxied-transports.ts";
import { runsFolder, stateFolder } from "./state-folder.ts";
import { readUserTrust } from "./trust-file.ts";

const loadWebRtc: LoadWebRtc = async () => {
  // Bundlers treat imports inside `try` as optional.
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

const resolveHost: ResolveHost = (host) =>
  lookup(host, { all: true }).then(
    (found) => found.map(({ address }) => address),
    () => (proxyFor(host, 0, process.env) ? undefined : []),
  );

/**
 * Creates a client's peer connections with every transport available in Node.js: TCP, WebSockets, TLS for chunks, and
 * WebRTC if its package is installed. The connections honour `HTTPS_PROXY` and `HTTP_PROXY`, and after this call so does
 * the global `fetch`. They enforce the policy that `dekuper trust` has stored.
 */
export function createNodeLinks(
  options: Omit<ConnectionOptions, "transports" | "webRtc" | "openPartLine" | "openPart">,
): PeerConnections {
  useProxy();
  return createLinks({
    ...options,
    userTrust:
      options.userTrust ?? (() => readUserTrust(runsFolder(stateFolder(process.env), options.network))),
    transports: [proxiedTcp, proxiedWebSockets].map(withSocketCleanup),
    webRtc: loadWebRtc,
    resolveHost,
    openPartLine: openChunkConnection,
    openPart: openInThread,
  });
}
