import { type Bundle, type Digest, MAX_PART_BYTES, sealBundle, type TaskKey } from "@dekuper/protocol";
import type { StoredTree } from "../journal/leases.ts";

/** The results of one worker. */
export interface WorkerResult {
  /** Its /output, which lies on the node's disk already. Null: it has written nothing. */
  readonly tree: StoredTree | null;
  /** Its log, piece by piece. */
  readonly log: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

/** A delivery on the node's disk. */
export interface SealedDelivery {
  /** Names the bundle. */
  readonly digest: Digest;
  /** Sealed bytes of everything in it. */
  readonly size: number;
}

/** Seals the logs, and names them and the outputs in one bundle. `resultOf` is asked for one rank after the other, from 0 on. */
export async function sealDelivery(
  key: TaskKey,
  workers: number,
  resultOf: (rank: number) => Promise<WorkerResult>,
  put: (name: Digest, bytes: Uint8Array) => Promise<void>,
): Promise<SealedDelivery> {
  const entries: Bundle["workers"] = [];
  let size = 0;
  for (let rank = 0; rank < workers; rank++) {
    const { tree, log } = await resultOf(rank);
    const names: Digest[] = [];
    for await (const plain of inParts(log)) {
      const { name, bytes } = await key.seal(plain);
      await put(name, bytes);
      names.push(name);
      size += bytes.length;
    }
    size += tree?.size ?? 0;
    entries.push({
      ...(tree === null ? {} : { tree: tree.root }),
      ...(names.length === 0 ? {} : { log: names }),
    });
  }
  const { name, bytes } = await sealBundle(key, entries);
  await put(name, bytes);
  return { digest: name, size: size + bytes.length };
}

/** Combines pieces into full parts. Only the last may be smaller. */
async function* inParts(log: WorkerResult["log"]): AsyncGenerator<Uint8Array, void, undefined> {
  let pieces: Uint8Array[] = [];
  let room = MAX_PART_BYTES;
  for await (let piece of log) {
    while (piece.length > 0) {
      const fitting = piece.subarray(0, room);
      pieces.push(fitting);
      room -= fitting.length;
      piece = piece.subarray(fitting.length);
      if (room > 0) continue;
      yield Buffer.concat(pieces);
      pieces = [];
      room = MAX_PART_BYTES;
    }
  }
  if (pieces.length > 0) yield Buffer.concat(pieces);
}
