import type { NodeOffer } from "@dekuper/protocol";

/**
 * Whether a browser may open one of a node's addresses. It has WebRTC Direct and WebSockets, and from a page served over https only
 * WebSockets over TLS; its own computer is the exception.
 */
export function isDialable(multiaddrs: readonly string[], isSecurePage: boolean): boolean {
  return multiaddrs.some((multiaddr) => {
    const [, , host, ...parts] = multiaddr.split("/");
    if (parts.includes("webrtc-direct")) return true;
    if (parts.includes("wss") || (parts.includes("ws") && parts.includes("tls"))) return true;
    return parts.includes("ws") && (!isSecurePage || host === "127.0.0.1" || host === "localhost");
  });
}

/** Whether this page may reach a node, directly or through its relays. */
export const isForBrowsers = ({ relays, addresses }: NodeOffer): boolean =>
  relays !== undefined || isDialable(addresses, location.protocol === "https:");
