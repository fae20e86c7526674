import { AsyncLocalStorage } from "node:async_hooks";
import { subscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import type { Transport } from "@libp2p/interface";
import type { TransportFactory } from "../transport/libp2p.ts";

/** How long connections may take to close gracefully when libp2p stops, in milliseconds. */
const CLOSE_GRACE_MS = 1_000;

/** Holds the callback that receives the socket of the current dial. */
let dialContext: AsyncLocalStorage<(socket: Socket) => void> | undefined;

/**
 * Makes a transport destroy its sockets when a dial fails or libp2p stops. The `WebSocket` of Node.js hides its socket and
 * keeps it open until the peer answers, which a frozen peer never does. Each dial's first socket is therefore captured
 * from a diagnostics channel.
 */
export function withSocketCleanup(factory: TransportFactory): TransportFactory {
  return (components) => {
    const transport = factory(components);
    const open = transport.dial.bind(transport);
    const sockets = new Set<Socket>();
    const destroyAll = () => {
      for (const socket of sockets) destroy(socket);
    };
    const dial: Transport["dial"] = async (address, options) => {
      const first = Promise.withResolvers<Socket>();
      void first.promise.then((socket) => sockets.add(socket.once("close", () => sockets.delete(socket))));
      try {
        return await ensureDialContext().run(first.resolve, open, address, options);
      } catch (error) {
        void first.promise.then(destroy);
        throw error;
      }
    };
    return Object.assign(transport, {
      dial,
      start: () => undefined,
      stop: () => undefined,
      // libp2p's shutdown may never reach `afterStop`: see `stopLibp2p`.
      beforeStop: () => void setTimeout(destroyAll, CLOSE_GRACE_MS).unref(),
      afterStop: destroyAll,
    });
  };
}

function ensureDialContext(): NonNullable<typeof dialContext> {
  if (dialContext === undefined) {
    dialContext = new AsyncLocalStorage();
    subscribe("net.client.socket", (message) =>
      dialContext?.getStore()?.((message as { socket: Socket }).socket),
    );
  }
  return dialContext;
}

/** Destroys a socket with an error, because a `WebSocket` that is still connecting would not notice otherwise. */
function destroy(socket: Socket): void {
  socket.on("error", () => undefined).destroy(new Error("The client has closed the connection."));
}
