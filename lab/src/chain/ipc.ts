import { open } from "node:fs/promises";
import { connect } from "node:net";

export const IPC_SOCKET = "data/geth.ipc";

export interface RpcCall {
  readonly method: string;
  readonly params: readonly unknown[];
}

export interface RpcReply {
  readonly result?: unknown;
  readonly error?: { readonly code: number; readonly message: string; readonly data?: unknown };
}

export interface CallLimits {
  readonly signal?: AbortSignal | undefined;
  readonly maxBytes?: number;
}

/** EIP-1474's "limit exceeded". */
export const LIMIT_EXCEEDED = -32_005;
const NEWLINE = 10;

/**
 * Sends one call to the geth in `folder`, and throws if no reply comes. Each call has its own connection, so a huge reply
 * holds up no other, and hanging up cancels the work.
 */
export async function callGeth(
  folder: string,
  { method, params }: RpcCall,
  { signal, maxBytes = Number.POSITIVE_INFINITY }: CallLimits = {},
): Promise<RpcReply> {
  const request = JSON.stringify({ jsonrpc: "2.0", id: 1, method, params });
  // A socket's path has at most 107 bytes, and the folder's may be longer.
  await using directory = await open(folder);
  signal?.throwIfAborted();
  const socket = connect(`/proc/self/fd/${directory.fd}/${IPC_SOCKET}`);
  const hangUp = () => socket.destroy(signal?.reason);
  signal?.addEventListener("abort", hangUp);
  try {
    socket.write(request);
    const chunks: Buffer[] = [];
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      if (socket.bytesRead > maxBytes)
        return { error: { code: LIMIT_EXCEEDED, message: "the response is too large" } };
      chunks.push(chunk);
      if (chunk.at(-1) !== NEWLINE) continue;
      const { result, error } = JSON.parse(Buffer.concat(chunks).toString());
      return error === undefined ? { result } : { error };
    }
    throw new Error("geth closed the connection");
  } finally {
    signal?.removeEventListener("abort", hangUp);
  }
}

/** Returns a call's result, and throws its error. */
export async function askGeth<Result>(
  folder: string,
  method: string,
  params: readonly unknown[],
  signal?: AbortSignal,
): Promise<Result> {
  const { result, error } = await callGeth(folder, { method, params }, { signal });
  if (error !== undefined) throw new Error(`${method}: ${error.message}`);
  return result as Result;
}
