import { DekuperError, encodeAnswer, type RequestOf } from "@dekuper/protocol";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import { readablePinPrefix } from "../storage/chunks/pins.ts";
import type { IncomingCall } from "./call.ts";
import { requireCustomer } from "./chunk-service.ts";
import type { PoolSlot } from "./limits/places.ts";
import type { FairSharePool } from "./limits/shares.ts";
import type { IncrementPeerCounter } from "./options.ts";
import type { AccessPolicy } from "./peer.ts";

interface ChunkHandlerDeps {
  readonly store: BlobStore;
  readonly policy: AccessPolicy;
  readonly count: IncrementPeerCounter;
  /** Limits the number of chunks held in memory. */
  readonly memory: FairSharePool;
}

/** Handles a chunk upload. If the chunk is missing, it first asks for the bytes, then confirms once they are on disk. */
export function serveChunkUpload({ store, policy, count, memory }: ChunkHandlerDeps) {
  return async (request: RequestOf<"put">, call: IncomingCall): Promise<void> => {
    const { digest, size } = request;
    const { caller, stream } = call;
    const owner = await requireCustomer(policy, caller.consumer);
    const { pin } = await policy.grant(owner, request, 0);
    if ((await store.add(pin, [digest])).length > 0) {
      await policy.grant(owner, request, size);
      await withMemorySlot(memory, owner, call, async (place) => {
        await stream.writeFrame(encodeAnswer("put", { isThere: false }));
        const part = new Uint8Array(size);
        let at = 0;
        for await (const bytes of stream.bytes(size, caller.signal)) {
          part.set(bytes, at);
          at += bytes.length;
          count("blob_bytes_in", bytes.length);
          call.touch();
          place.touch();
        }
        await store.put(pin, digest, part);
      });
    }
    await stream.writeFrame(encodeAnswer("put", { isThere: true }));
  };
}

/** Handles a chunk download: sends the size and then the bytes of a chunk that the caller may read. */
export function serveChunkDownload({ store, count, memory }: ChunkHandlerDeps) {
  return async ({ digest }: RequestOf<"get">, call: IncomingCall): Promise<void> => {
    const { caller, stream } = call;
    const reader = caller.consumer ?? "0x";
    await withMemorySlot(memory, reader, call, async (place) => {
      const part = await store.read(digest, { prefix: readablePinPrefix(reader) });
      await stream.writeFrame(encodeAnswer("get", { size: part.length }));
      try {
        for (let from = 0; from < part.length; from += BYTES_PER_WRITE) {
          const bytes = part.subarray(from, from + BYTES_PER_WRITE);
          await stream.write(bytes, caller.signal);
          count("blob_bytes_out", bytes.length);
          call.touch();
          place.touch();
        }
      } catch (error) {
        // Reset the stream, because the client would read an error message as data now.
        stream.abort(error instanceof Error ? error : new Error(String(error)));
      }
    });
  };
}

/** Number of bytes to send before reporting progress. */
const BYTES_PER_WRITE = 256 * 1024;

async function withMemorySlot(
  memory: FairSharePool,
  owner: string,
  { caller, stream }: IncomingCall,
  work: (place: PoolSlot) => Promise<void>,
): Promise<void> {
  const evict = () =>
    stream.abort(new DekuperError("TIMED_OUT", "The node needed the memory for other consumers. Try again."));
  const place = await memory.take(owner, evict, caller.signal);
  try {
    await work(place);
  } finally {
    place.leave();
  }
}
