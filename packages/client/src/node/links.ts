import { openInThread } from "@dekuper/protocol/node";
import { tcp } from "@libp2p/tcp";
import { webSockets } from "@libp2p/websockets";
import { createLinks, type Links, type LinksOptions } from "../peer/links.ts";
import { openPartLine } from "./part-line.ts";

/** Creates a client's links with all transports of Node: TCP and WebSockets, and TLS for parts. */
export function createNodeLinks(
  options: Omit<LinksOptions, "transports" | "openPartLine" | "openPart">,
): Links {
  return createLinks({ ...options, transports: [tcp(), webSockets()], openPartLine, openPart: openInThread });
}
