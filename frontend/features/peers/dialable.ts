import type { NodeOffer } from "@dekuper/protocol";

/**
 * Returns whether a browser can dial any of a node's addresses. Browsers support WebRTC Direct and WebSockets. On an https
 * page, WebSockets must use TLS unless the host is localhost.
 */
export function isDialable(multiaddrs: readonly string[], isSecurePage: boolean): boolean {
  return multiaddrs.some((multiaddr) => {
    const [, , host, ...parts] = multiaddr.split("/");
    if (parts.includes("webrtc-direct")) return true;
    if (parts.includes("wss") || (parts.includes("ws") && parts.includes("tls"))) return true;
    return parts.includes("ws") && (!isSecurePage || host === "127.0.0.1" || host === "localhost");
  });
}

/** Returns whether this page can dial a node, either directly or through its relays. */
export const isReachableFromBrowser = ({ relays, addresses }: NodeOffer): boolean =>
  relays !== undefined || isDialable(addresses, location.protocol === "https:");
