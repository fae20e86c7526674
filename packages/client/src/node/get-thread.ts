/**
 * A worker thread that downloads chunks into shared memory. It speaks HTTP directly on sockets that reuse their buffers:
 * the HTTP client of Node.js takes three times as long, because it allocates memory for every 16 KiB.
 */
import { createHash } from "node:crypto";
import type { TLSSocket } from "node:tls";
import { parentPort, workerData } from "node:worker_threads";
import { DekuperError, type PartServerWay } from "@dekuper/protocol/thread";
import { tunnelTo } from "@dekuper/protocol/tunnel";
import { toUnreachableError } from "../transport/retries.ts";
import { authHeadersOf, IDLE_TIMEOUT_MS, tlsOptionsOf } from "./chunk-server-agent.ts";
import { connectTls } from "./connect-tls.ts";

/** A request to download one chunk. `memory` is large enough for any chunk. */
interface ChunkDownloadRequest {
  readonly id: number;
  readonly path: string;
  readonly memory: Uint8Array;
}

/** Each request gets one reply, also after its cancellation. */
export type DownloadThreadMessage = ChunkDownloadRequest | { readonly cancel: number };

export interface ChunkDownloadReply {
  readonly id: number;
  readonly result: ChunkDownloadResult;
}

/**
 * The outcome of a download. The response body is at the start of the shared memory, and `name` is its digest. If `isFine`
 * is false, the body describes the error.
 */
export type ChunkDownloadResult =
  | { readonly kind: "got"; readonly isFine: boolean; readonly size: number; readonly name: string }
  | { readonly kind: "failed"; readonly code: DekuperError["code"]; readonly message: string };

/** A TLS record holds at most 16 KiB. */
const SOCKET_BUFFER_BYTES = 16 * 1024;
const MAX_HEADER_BYTES = 16 * 1024;

const endpoint = workerData as PartServerWay;
const headers = Object.entries({ host: "node", ...authHeadersOf(endpoint) }).map(
  ([name, value]) => `${name}: ${value}\r\n`,
);

interface Connection {
  readonly socket: TLSSocket;
  /** Receives the bytes of the pending response. */
  onBytes: (bytes: Buffer) => void;
}

/** The last one is reused first, because TCP slows an idle connection down. */
const idle: Connection[] = [];
const running = new Map<number, AbortController>();

parentPort?.on("message", async (message: DownloadThreadMessage) => {
  if ("cancel" in message) return running.get(message.cancel)?.abort();
  const { id } = message;
  const cancelled = new AbortController();
  running.set(id, cancelled);
  const result = await downloadChunk(message, cancelled.signal);
  running.delete(id);
  parentPort?.postMessage({ id, result } satisfies ChunkDownloadReply);
});

async function downloadChunk(
  { path, memory }: ChunkDownloadRequest,
  signal: AbortSignal,
): Promise<ChunkDownloadResult> {
  let connection: Connection | undefined;
  try {
    do connection = idle.pop();
    while (connection?.socket.destroyed);
    connection ??= await connect(signal);
    const { socket } = connection;
    signal.throwIfAborted();
    signal.addEventListener("abort", () => socket.destroy());
    const request = `GET ${path} HTTP/1.1\r\n${headers.join("")}\r\n`;
    const { isFine, size } = await sendRequest(connection, request, memory);
    idle.push(connection);
    const name = `0x${createHash("sha256").update(memory.subarray(0, size)).digest("hex")}`;
    return { kind: "got", isFine, size, name };
  } catch (error) {
    connection?.socket.destroy();
    const { code, message } = toUnreachableError(error, "The node's chunk store broke off");
    return { kind: "failed", code, message };
  }
}

/** Sends a request, and reads the body of its answer into `memory`. */
async function sendRequest(
  connection: Connection,
  request: string,
  memory: Uint8Array,
): Promise<{ isFine: boolean; size: number }> {
  const { promise, resolve, reject } = Promise.withResolvers<{ isFine: boolean; size: number }>();
  const open = connection.socket;
  const onClose = () => reject(new Error("the connection was closed"));
  open.once("error", reject).once("close", onClose);
  let head = "";
  let answer: { readonly isFine: boolean; readonly size: number } | undefined;
  let at = 0;
  connection.onBytes = (bytes) => {
    let body = bytes;
    if (answer === undefined) {
      const before = head.length;
      head += bytes.toString("latin1");
      const end = head.indexOf("\r\n\r\n");
      if (end === -1 && head.length < MAX_HEADER_BYTES) return;
      answer = { isFine: head.startsWith("HTTP/1.1 200 "), size: contentLengthOf(head.slice(0, end + 2)) };
      body = bytes.subarray(end + 4 - before);
    }
    if (!(answer.size <= memory.length) || at + body.length > answer.size)
      return reject(
        new DekuperError("BLOB_CORRUPT", "The node's answer is longer than a part, or than it said."),
      );
    memory.set(body, at);
    at += body.length;
    if (at === answer.size) resolve(answer);
  };
  try {
    open.write(request);
    return await promise;
  } finally {
    open.off("error", reject).off("close", onClose);
    connection.onBytes = () => open.destroy();
  }
}

/** Returns the Content-Length of a response, or NaN if the header is missing. */
const contentLengthOf = (head: string) => Number(/\r\ncontent-length: *(\d+)\r\n/i.exec(head)?.[1]);

async function connect(signal: AbortSignal): Promise<Connection> {
  const buffer = Buffer.allocUnsafeSlow(SOCKET_BUFFER_BYTES);
  const callback = (size: number, bytes: Uint8Array) => {
    connection.onBytes((bytes as Buffer).subarray(0, size));
    return true;
  };
  const options = {
    ...tlsOptionsOf(endpoint),
    host: endpoint.host,
    port: endpoint.port,
    onread: { buffer, callback },
  };
  const inTime = AbortSignal.any([signal, AbortSignal.timeout(IDLE_TIMEOUT_MS)]);
  const socket = connectTls(options, await tunnelTo(endpoint, inTime));
  socket.on("error", () => undefined); // the pending request reports the error
  socket.setTimeout(IDLE_TIMEOUT_MS, () =>
    socket.destroy(new DekuperError("TIMED_OUT", `The node was silent for ${IDLE_TIMEOUT_MS / 1000} s.`)),
  );
  const connection: Connection = { socket, onBytes: () => undefined };
  return connection;
}
