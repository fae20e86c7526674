/**
 * A worker thread that downloads chunks into shared memory. It speaks HTTP directly on a socket that reuses one buffer:
 * the HTTP client of Node.js takes three times as long, because it allocates memory for every 16 KiB.
 */
import { createHash } from "node:crypto";
import type { TLSSocket } from "node:tls";
import { parentPort, workerData } from "node:worker_threads";
import { DekuperError, type PartServerWay } from "@dekuper/protocol/thread";
import { tunnelTo } from "@dekuper/protocol/tunnel/internal";
import { toUnreachableError } from "../transport/retries.ts";
import { authHeadersOf, IDLE_TIMEOUT_MS, tlsOptionsOf } from "./chunk-server-agent.ts";
import { connectTls } from "./connect-tls.ts";

/** A request to download one chunk. `memory` is large enough for any chunk. */
export interface ChunkDownloadRequest {
  readonly path: string;
  readonly memory: Uint8Array;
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
let socket: TLSSocket | undefined;
/** Receives the bytes of the pending response. */
let onResponseBytes: (bytes: Buffer) => void = () => undefined;

parentPort?.on("message", async (work: ChunkDownloadRequest) =>
  parentPort?.postMessage(await downloadChunk(work)),
);

async function downloadChunk({ path, memory }: ChunkDownloadRequest): Promise<ChunkDownloadResult> {
  try {
    const { isFine, size } = await sendRequest(`GET ${path} HTTP/1.1\r\n${headers.join("")}\r\n`, memory);
    const name = `0x${createHash("sha256").update(memory.subarray(0, size)).digest("hex")}`;
    return { kind: "got", isFine, size, name };
  } catch (error) {
    socket?.destroy();
    const { code, message } = toUnreachableError(error, "The node's chunk store broke off");
    return { kind: "failed", code, message };
  }
}

/** Sends a request, and reads the body of its answer into `memory`. */
async function sendRequest(request: string, memory: Uint8Array): Promise<{ isFine: boolean; size: number }> {
  const { promise, resolve, reject } = Promise.withResolvers<{ isFine: boolean; size: number }>();
  const open = socket === undefined || socket.destroyed ? await openSocket() : socket;
  socket = open;
  const onClose = () => reject(new Error("the connection was closed"));
  open.once("error", reject).once("close", onClose);
  let head = "";
  let answer: { readonly isFine: boolean; readonly size: number } | undefined;
  let at = 0;
  onResponseBytes = (bytes) => {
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
  }
}

/** Returns the Content-Length of a response, or NaN if the header is missing. */
const contentLengthOf = (head: string) => Number(/\r\ncontent-length: *(\d+)\r\n/i.exec(head)?.[1]);

async function openSocket(): Promise<TLSSocket> {
  const buffer = Buffer.allocUnsafeSlow(SOCKET_BUFFER_BYTES);
  const callback = (size: number, bytes: Uint8Array) => {
    onResponseBytes((bytes as Buffer).subarray(0, size));
    return true;
  };
  const options = {
    ...tlsOptionsOf(endpoint),
    host: endpoint.host,
    port: endpoint.port,
    onread: { buffer, callback },
  };
  const opened = connectTls(options, await tunnelTo(endpoint, AbortSignal.timeout(IDLE_TIMEOUT_MS)));
  opened.on("error", () => undefined); // the pending request reports the error
  return opened.setTimeout(IDLE_TIMEOUT_MS, () =>
    opened.destroy(new DekuperError("TIMED_OUT", `The node was silent for ${IDLE_TIMEOUT_MS / 1000} s.`)),
  );
}
