import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { open, rm } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { Agent, createServer, get } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { finished } from "node:stream/promises";
import type { TLSSocket } from "node:tls";
import { parentPort, workerData } from "node:worker_threads";
// No schemas: they would make this thread's heap large, and the garbage collector searches it all the time.
import type { Digest, LeaseRef, RequestOf } from "@dekuper/protocol";
import {
  DekuperError,
  MAX_SEALED_BYTES,
  PART_SERVER_TLS,
  type PartServerWay,
  partServerTls,
} from "@dekuper/protocol/thread";
import type { Address } from "viem";
import { Shares } from "../peer/limits/shares.ts";
import { writeSynced } from "../store/write-synced.ts";
import { partKeyOf } from "./keys.ts";
import { connectThreads } from "./thread-calls.ts";

export interface WorkerOptions {
  readonly secret: Uint8Array;
  /** Where parts are written before the store takes them. */
  readonly inbox: string;
  readonly host: string | undefined;
  readonly port: number;
  /** Encoded answers for a part that the node has, and for one that it lacks. */
  readonly answers: { readonly isThere: Uint8Array; readonly isMissing: Uint8Array };
}

/** Functions of the daemon's thread. They check what the client sent. */
export type PartRequests = {
  /** Tells whether the node has a part. If so, the part also belongs to the lease from now on. */
  offer(request: { readonly consumer: Address; readonly put: RequestOf<"put"> }): Promise<boolean>;
  /** Hands over a part that lies in the inbox, with verified bytes. */
  keep(request: {
    readonly consumer: Address;
    readonly put: RequestOf<"put">;
    readonly file: string;
  }): Promise<void>;
  /** The file of a part that the consumer may read, or another node that has the consumer's key for an output. */
  find(request: Reader & { readonly get: RequestOf<"get"> }): Promise<string>;
  /** Encodes an error for the client. */
  failure(error: {
    readonly code: DekuperError["code"] | undefined;
    readonly message: string;
  }): Promise<Uint8Array>;
  /** Counts what was sent. */
  sent(request: { readonly bytes: number }): Promise<void>;
};

/** The client of a connection: a consumer, or a node that may read one output of the consumer's. */
interface Reader {
  readonly consumer: Address;
  /** Root of the output. */
  readonly tree?: Digest | undefined;
}

/** Parts of a lease's inputs that another node has. */
export interface CopyOrder {
  readonly consumer: Address;
  readonly lease: LeaseRef;
  readonly parts: readonly Digest[];
  readonly from: PartServerWay;
}

/** Functions of this thread. */
export type WorkerWork = {
  /** Starts the server. Returns its port. */
  listen(request: undefined): Promise<number>;
  /** Gets parts from another node's part server. */
  copy(order: CopyOrder): Promise<void>;
};

/** Maximum number of parts of up to 8 MiB in memory. */
const PARTS_IN_MEMORY = 16;
/** Bytes that are encrypted at once. */
const STEP_BYTES = 256 * 1024;
const MAX_CONNECTIONS = 1024;
const HANDSHAKE_MS = 10_000;
/** Time limit for getting the parts of one request from another node, in milliseconds. */
const COPY_MS = 10 * 60_000;
/** Time after which an idle connection is closed. */
const IDLE_MS = 60_000;

const { secret, inbox, host, port, answers } = workerData as WorkerOptions;
const daemon = connectThreads<PartRequests>(parentPort as NonNullable<typeof parentPort>, {
  listen: async () => {
    server.listen({ port, host });
    await once(server, "listening").catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "EADDRINUSE") throw error;
      throw new DekuperError("PORT_TAKEN", `partsPort: port ${port} is taken by another program.`);
    });
    return (server.address() as AddressInfo).port;
  },
  copy,
});
const memory = new Shares(PARTS_IN_MEMORY);
/** Reusable buffers of a part's size, because allocating new ones takes as long as the transfer. */
const buffers: Buffer[] = [];
const readers = new WeakMap<object, Reader>();

const server = createServer(
  {
    ...PART_SERVER_TLS,
    handshakeTimeout: HANDSHAKE_MS,
    pskCallback: (socket: TLSSocket, identity: string) => {
      const [consumer, tree] = identity.split(":"); // as `identityOf` joined them
      readers.set(socket, { consumer: consumer as Address, tree: tree as Digest | undefined });
      return partKeyOf(secret, identity);
    },
    keepAliveTimeout: IDLE_MS,
    requestTimeout: 0, // only silence ends a request, not a slow connection
  },
  (request, response) => void serve(request, response),
);
server.timeout = IDLE_MS;
server.maxConnections = MAX_CONNECTIONS;

async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
  try {
    const reader = readers.get(request.socket);
    if (reader === undefined) throw new DekuperError("NOT_ALLOWED", "The connection is no consumer's.");
    const { consumer, tree } = reader;
    const { pathname, searchParams } = new URL(request.url ?? "", "https://node");
    const digest = pathname.replace("/parts/", "") as Digest;
    const { method } = request;
    if (method === "HEAD") response.end();
    else if (method === "GET") {
      await give({ digest }, reader, response);
    } else if (tree === undefined && (method === "POST" || method === "PUT")) {
      const [taskId, index, size] = ["taskId", "index", "size"].map((name) => searchParams.get(name));
      const put = { taskId: taskId as Digest, digest, index: Number(index), size: Number(size) };
      const isThere =
        method === "POST" ? await daemon.offer({ consumer, put }) : await take(put, consumer, request);
      response.end(isThere ? answers.isThere : answers.isMissing);
    } else throw new DekuperError("MESSAGE_INVALID", `${method}: expected GET, POST or PUT.`);
  } catch (error) {
    if (response.headersSent) response.destroy();
    else {
      const { code } = error instanceof DekuperError ? error : {};
      const failure = await daemon.failure({ code, message: (error as Error).message });
      response.statusCode = 400;
      response.end(failure); // without writeHead, Node sets Content-Length
    }
  }
}

/** Writes a part to the inbox, and moves it into the store. */
async function take(put: RequestOf<"put">, consumer: Address, request: IncomingMessage): Promise<true> {
  const { digest: name, size } = put;
  if (!(size >= 0 && size <= MAX_SEALED_BYTES))
    throw new DekuperError("MESSAGE_INVALID", `size: got ${size}, expected at most ${MAX_SEALED_BYTES}.`);
  await inMemory(consumer, request, () =>
    withBuffer(async (buffer) => {
      const file = join(inbox, randomUUID());
      try {
        const part = await bodyOf(request, buffer.subarray(0, size));
        if (`0x${createHash("sha256").update(part).digest("hex")}` !== name)
          throw new DekuperError("BLOB_CORRUPT", `The part's bytes are not ${name}.`);
        await writeSynced(file, part);
        await daemon.keep({ consumer, put, file });
      } catch (error) {
        await rm(file, { force: true });
        throw error;
      }
    }),
  );
  return true;
}

async function copy({ consumer, lease, parts, from }: CopyOrder, signal?: AbortSignal): Promise<void> {
  const { host, port } = from;
  // A resumed session would not identify this node's consumer.
  const agent = new Agent({ ...partServerTls(from), keepAlive: true, maxCachedSessions: 0 });
  const until = AbortSignal.any([AbortSignal.timeout(COPY_MS), ...(signal ? [signal] : [])]);
  try {
    for (const digest of parts) {
      const asked = get({ host, port, agent, path: `/parts/${digest}`, signal: until });
      const [answer] = (await once(asked, "response")) as [IncomingMessage];
      if (answer.statusCode !== 200)
        throw new DekuperError("BLOB_NOT_FOUND", `The other node does not give the part ${digest}.`);
      await take({ ...lease, digest, size: Number(answer.headers["content-length"]) }, consumer, answer);
    }
  } catch (error) {
    if (error instanceof DekuperError) throw error;
    const why = (error as Error).message;
    throw new DekuperError("PEER_UNREACHABLE", `The other node's part server does not answer: ${why}.`);
  } finally {
    agent.destroy();
  }
}

async function give({ digest: name }: RequestOf<"get">, reader: Reader, response: ServerResponse) {
  const file = await daemon.find({ ...reader, get: { digest: name } });
  await inMemory(reader.consumer, response, () =>
    withBuffer(async (buffer) => {
      const size = await readInto(buffer, file).catch(() => {
        throw new DekuperError("BLOB_NOT_FOUND", `This node does not have the part ${name} any more.`);
      });
      response.setHeader("content-length", size);
      const closed = once(response, "close");
      for (let at = 0; at < size && !response.destroyed; at += STEP_BYTES)
        if (!response.write(buffer.subarray(at, Math.min(at + STEP_BYTES, size))))
          await Promise.race([once(response, "drain"), closed]);
      response.end();
      await closed;
      await daemon.sent({ bytes: size });
    }),
  );
}

async function withBuffer(work: (buffer: Buffer) => Promise<void>): Promise<void> {
  const buffer = buffers.pop() ?? Buffer.allocUnsafeSlow(MAX_SEALED_BYTES);
  try {
    await work(buffer);
  } finally {
    buffers.push(buffer);
  }
}

/** Returns the file's size. */
async function readInto(buffer: Buffer, path: string): Promise<number> {
  const file = await open(path, "r");
  try {
    const { size } = await file.stat();
    for (let at = 0; at < size; ) {
      const { bytesRead } = await file.read(buffer, at, size - at, at);
      if (bytesRead === 0) throw new Error("the file was cut");
      at += bytesRead;
    }
    return size;
  } finally {
    await file.close();
  }
}

/** Waits for room in memory. Consumers that use most of it can lose their place to others, and then have to send again. */
async function inMemory(
  consumer: Address,
  message: IncomingMessage | ServerResponse,
  work: () => Promise<void>,
): Promise<void> {
  const gone = new AbortController();
  const onClose = () => gone.abort(new DekuperError("PEER_UNREACHABLE", "The client is gone."));
  const { socket } = message;
  socket?.once("close", onClose);
  const place = await memory.take(consumer, () => socket?.destroy(), gone.signal);
  try {
    await work();
  } finally {
    place.leave();
    socket?.off("close", onClose);
  }
}

/** Fills a buffer with a request's body, which must have the same length. */
async function bodyOf(request: IncomingMessage, part: Buffer): Promise<Buffer> {
  const wrong = () =>
    new DekuperError("BLOB_CORRUPT", `The part's bytes are not ${part.length}, as announced.`);
  let at = 0;
  // An iterator would join the pieces first, which takes another copy.
  request.on("data", (bytes: Buffer) => {
    if (at + bytes.length > part.length) return request.destroy(wrong());
    at += bytes.copy(part, at);
  });
  await finished(request);
  if (at === part.length) return part;
  throw wrong();
}
