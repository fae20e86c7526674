import { DekuperError, type Digest, MAX_SEALED_BYTES } from "@dekuper/protocol";
import { bytesToHex, zeroHash } from "viem";
import type { ChunkStorage, Snapshot, SnapshotRequest } from "../driver.ts";
import type { AgentConnection } from "./agent-link.ts";
import { type FreezeRequest, type WorkerFileState, workerFileStateSchema } from "./moment.ts";

const DIGEST_BYTES = 32;
const FRAME_HEADER_BYTES = DIGEST_BYTES + 4;
/** How many chunks may be verified and written while the next one arrives. */
const MAX_CONCURRENT_WRITES = 3;

/** Copies a worker's folder into the chunk store. If the store cannot reach the pod directly, this thread relays the chunks. */
export async function takeSnapshot(
  link: AgentConnection,
  { have = [], ...requested }: SnapshotRequest,
  parts: ChunkStorage,
  signal: AbortSignal,
): Promise<Snapshot | undefined> {
  const { plane } = parts;
  const direct = plane && (await link.direct?.transfer(link, (pod) => plane.receive(pod, requested, signal)));
  if (direct !== undefined) return direct.result && { ...direct.result, parts: [] };
  const held = new Set(await plane?.known());
  for (const name of have) if (await parts.has(name)) held.add(name);
  try {
    const body = { ...requested, have: [...held] };
    const { bytes } = await link.request({ method: "POST", path: "/snapshot", body }, signal);
    return await receiveSnapshot(bytes, parts, held);
  } catch (cause) {
    signal.throwIfAborted();
    if (cause instanceof DekuperError) throw cause;
    throw unreadableFolderError(cause instanceof Error ? cause.message : String(cause), cause);
  }
}

/** Asks the agent to freeze or describe its files. */
export async function freeze(
  link: AgentConnection,
  signal: AbortSignal,
  request: FreezeRequest,
): Promise<WorkerFileState> {
  return workerFileStateSchema.parse(
    await link.ask({ method: "POST", path: "/freeze", body: request }, signal),
  );
}

/**
 * Stores the agent's response to `POST /snapshot`. Each chunk arrives as a frame of digest (32 bytes), length (4 bytes,
 * big endian) and encrypted data. The data is omitted for chunks in `held`. The last frame has length 0 and carries the
 * root's digest, or zeros if there is nothing to store.
 */
export async function receiveSnapshot(
  stream: AsyncIterable<Uint8Array>,
  parts: ChunkStorage,
  held: ReadonlySet<Digest>,
): Promise<Snapshot | undefined> {
  const bytes = new ByteQueue(stream);
  const names: Digest[] = [];
  const storing: Promise<void>[] = [];
  try {
    for (let size = 0; ;) {
      const head = await bytes.take(FRAME_HEADER_BYTES);
      const name = bytesToHex(head.subarray(0, DIGEST_BYTES));
      const length = head.readUInt32BE(DIGEST_BYTES);
      if (length === 0) {
        await Promise.all(storing);
        return name === zeroHash ? undefined : { root: name, parts: names, size };
      }
      if (length > MAX_SEALED_BYTES) throw unreadableFolderError(`a part has ${length} bytes`);
      names.push(name);
      size += length;
      if (held.has(name)) continue;
      const stored = parts.put(name, await bytes.take(length));
      stored.catch(() => undefined); // the promise is awaited later
      if (storing.push(stored) === MAX_CONCURRENT_WRITES) await storing.shift();
    }
  } finally {
    await Promise.allSettled(storing);
  }
}

function unreadableFolderError(why: string, cause?: unknown): DekuperError {
  return new DekuperError("OUTPUT_UNREADABLE", `The folder could not be read from the pod: ${why}.`, {
    cause,
  });
}

/** Reads exactly the requested number of bytes from a stream. */
class ByteQueue {
  private readonly stream: AsyncIterator<Uint8Array>;
  private rest: Uint8Array = new Uint8Array();

  constructor(stream: AsyncIterable<Uint8Array>) {
    this.stream = stream[Symbol.asyncIterator]();
  }

  async take(length: number): Promise<Buffer> {
    const whole = Buffer.allocUnsafe(length);
    for (let filled = 0; filled < length;) {
      if (this.rest.length === 0) {
        const { value, done } = await this.stream.next();
        if (done) throw unreadableFolderError("the answer broke off");
        this.rest = value;
      }
      const piece = this.rest.subarray(0, length - filled);
      whole.set(piece, filled);
      filled += piece.length;
      this.rest = this.rest.subarray(piece.length);
    }
    return whole;
  }
}
