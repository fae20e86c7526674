/** Starts TLS to a node, with or without a proxy. This module imports no schemas, so that worker threads can use it. */
import type { OnReadOpts, Socket } from "node:net";
import { type ConnectionOptions, connect as connectSecurely, type TLSSocket } from "node:tls";
import type { Target } from "@dekuper/protocol/tunnel";

/**
 * Starts TLS, inside the tunnel if there is one. Node.js ignores `onread` for a tunnel, so its callback is invoked here,
 * with buffers other than `onread.buffer`.
 */
export function connectTls(
  options: ConnectionOptions & Target & { readonly onread: OnReadOpts },
  tunnel: Socket | undefined,
): TLSSocket {
  if (tunnel === undefined) return connectSecurely(options);
  const { onread, ...others } = options;
  const socket = connectSecurely({ ...others, socket: tunnel });
  return socket.on("data", (bytes: Buffer) => onread.callback(bytes.length, bytes) || socket.pause());
}
