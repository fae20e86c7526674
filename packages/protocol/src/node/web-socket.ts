/** Opens a WebSocket for libp2p where Node's own cannot: at an address that was checked, or through a proxy's tunnel. */
import { once } from "node:events";
import { isIPv6, type LookupFunction, type Socket } from "node:net";
import { WebSocket } from "ws";
import { type Target, tunnelTo } from "./tunnel.ts";

/** libp2p resets a WebSocket with this code, which `ws` refuses to send. */
const ABNORMAL_CLOSURE = 1006;

/** Node's own asks a proxy for a `ws:` URL with a GET, whose upgrade most proxies drop. */
export async function openPlainWebSocket(
  target: Target,
  path: string | undefined,
  signal: AbortSignal,
): Promise<WebSocket> {
  const tunnel = await tunnelTo(target, signal);
  const url = new URL(`ws://${isIPv6(target.host) ? `[${target.host}]` : target.host}:${target.port}`);
  url.pathname = path ?? "";
  return openWebSocket(url, tunnel ? { createConnection: () => tunnel } : {}, signal);
}

export async function openWebSocket(
  url: URL,
  route: { readonly lookup?: LookupFunction | undefined; readonly createConnection?: () => Socket },
  signal: AbortSignal,
): Promise<WebSocket> {
  const socket = new WebSocket(url, { ...route, followRedirects: false, perMessageDeflate: false });
  socket.binaryType = "arraybuffer";
  socket.on("error", () => socket.terminate()); // libp2p learns of it from the unclean close.
  const close = socket.close.bind(socket);
  socket.close = (code) => (code === ABNORMAL_CLOSURE ? socket.terminate() : close(code));
  try {
    await once(socket, "open", { signal });
    return socket;
  } catch (error) {
    socket.terminate();
    throw error;
  }
}
