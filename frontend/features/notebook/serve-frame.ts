/**
 * The app's side of the bridge in `public/port.js`. A page served by a worker runs in a sandboxed iframe with an opaque
 * origin, so it cannot read the spending key. It can only ask the app to relay HTTP requests and WebSockets to its own
 * port.
 */
import type { PortHttpClient } from "./port-http.ts";
import { openSocket } from "./port-socket.ts";

/** The iframe's sandbox flags. They omit `allow-same-origin`, which would let the frame read the spending key. */
export const IFRAME_SANDBOX = "allow-scripts allow-forms allow-modals allow-downloads";
/** Maximum number of open WebSockets. A node allows each consumer a few dozen streams, and logs and shells need some too. */
const MAX_SOCKETS = 24;

/** Returns the window of the worker's page, which `port.html` nests in a frame of its own. */
export const workerPageOf = ({ contentWindow }: HTMLIFrameElement): Window | undefined =>
  contentWindow?.length ? contentWindow[0] : undefined;

/** Relays an iframe's requests to the worker until `signal` aborts. Each request carries a `MessagePort` for the replies. */
export function relayFrameRequests(
  frame: HTMLIFrameElement,
  http: PortHttpClient,
  signal: AbortSignal,
): void {
  let sockets = 0;
  const answer = async (asked: Record<string, unknown>, channel: MessagePort): Promise<void> => {
    const path = String(asked.path);
    if (asked.kind !== "socket") {
      const headers = [...new Headers(asked.headers as HeadersInit)];
      const body = asked.body instanceof Uint8Array ? asked.body : undefined;
      return channel.postMessage(await http.fetch({ method: String(asked.method), path, headers, body }));
    }
    if (sockets === MAX_SOCKETS) throw new Error("Too many sockets are open.");
    sockets++;
    await relaySocket(http, path, [asked.protocols].flat().map(String), channel).finally(() => sockets--);
  };
  const onMessage = ({ source, data, ports: [channel] }: MessageEvent): void => {
    if (source !== workerPageOf(frame) || channel === undefined) return;
    void answer(Object(data), channel)
      .catch((error: Error) => channel.postMessage({ error: error.message }))
      .finally(() => channel.close());
  };
  addEventListener("message", onMessage, { signal });
}

async function relaySocket(
  http: PortHttpClient,
  path: string,
  protocols: readonly string[],
  channel: MessagePort,
): Promise<void> {
  const socket = await openSocket(http, path, protocols);
  channel.onmessage = ({ data }) => {
    // Send errors can be ignored, because the read loop reports a broken connection.
    if (typeof data === "string" || data instanceof Uint8Array) socket.send(data).catch(() => undefined);
    else socket.close();
  };
  channel.postMessage({ protocol: socket.protocol });
  try {
    for await (const message of socket.messages()) channel.postMessage({ message });
    channel.postMessage({ isClosed: true });
  } finally {
    socket.close();
  }
}
