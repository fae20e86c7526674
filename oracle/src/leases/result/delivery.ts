import {
  type Bundle,
  type Digest,
  filesRoot,
  type Inventory,
  MAX_PART_BYTES,
  manifestRoot,
  openRoot,
  type ReadPart,
  type ResultShare,
  type SealedPart,
  sealBundle,
  sealBundleWithRoot,
  type TaskKey,
  type WorkerIncident,
} from "@dekuper/protocol";
import type { StoredTree } from "../../storage/journal/leases.ts";

/** The output and log of one worker. */
export interface WorkerResult {
  /** The worker's /output folder, already stored on the node's disk. Null if the worker wrote nothing. */
  readonly tree: StoredTree | null;
  /** The worker's log, as a stream of bytes. */
  readonly log: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
  readonly incidents?: readonly WorkerIncident[] | undefined;
  readonly inventory?: Inventory | undefined;
}

/** The encrypted bundle of a run's outputs and logs, stored on the node's disk. */
export interface ResultBundle {
  /** The content hash that identifies the bundle. */
  readonly digest: Digest;
  /** The total encrypted size of the bundle, its outputs and its logs, in bytes. */
  readonly size: number;
}

/** What a bundle needs to commit to its plaintext files, so that the consumer can get a receipt. */
export interface ReceiptSource {
  readonly share: ResultShare;
  readonly read: ReadPart;
}

/**
 * Encrypts the logs, and stores one bundle that lists them and the outputs. `resultOf` is called for each rank in order,
 * starting at 0.
 */
export async function storeResultBundle(
  key: TaskKey,
  workers: number,
  resultOf: (rank: number) => Promise<WorkerResult>,
  put: (name: Digest, bytes: Uint8Array) => Promise<void>,
  receipt?: ReceiptSource,
): Promise<ResultBundle> {
  const entries: Bundle["workers"] = [];
  let size = 0;
  for (let rank = 0; rank < workers; rank++) {
    const { tree, log, incidents = [], inventory } = await resultOf(rank);
    const names: Digest[] = [];
    for await (const plain of splitIntoChunks(log)) {
      const { name, bytes } = await key.seal(plain);
      await put(name, bytes);
      names.push(name);
      size += bytes.length;
    }
    size += tree?.size ?? 0;
    entries.push({
      ...(tree === null ? {} : { tree: tree.root }),
      ...(names.length === 0 ? {} : { log: names }),
      ...(incidents.length === 0 ? {} : { incidents: [...incidents] }),
      ...(inventory && { inventory }),
    });
  }
  const { name, bytes } =
    (receipt && (await sealForReceipt(key, entries, receipt))) ?? (await sealBundle(key, entries));
  await put(name, bytes);
  return { digest: name, size: size + bytes.length };
}

/** Reads only the trees' roots. Returns undefined if one has no manifest or is unreadable. */
async function sealForReceipt(
  key: TaskKey,
  workers: Bundle["workers"],
  { share, read }: ReceiptSource,
): Promise<SealedPart | undefined> {
  const roots: Digest[] = [];
  for (const { tree } of workers) {
    const root =
      tree === undefined
        ? manifestRoot([])
        : (await openRoot(key, tree, read).catch(() => undefined))?.manifest?.root;
    if (root === undefined) return undefined;
    roots.push(root);
  }
  return sealBundleWithRoot(key, { version: 1, workers, share }, filesRoot(share, roots));
}

/** Regroups a byte stream into full-size chunks. Only the last chunk may be smaller. */
async function* splitIntoChunks(log: WorkerResult["log"]): AsyncGenerator<Uint8Array, void, undefined> {
  let pieces: Uint8Array[] = [];
  let allocator = MAX_PART_BYTES;
  for await (let piece of log) {
    while (piece.length > 0) {
      const fitting = piece.subarray(0, allocator);
      pieces.push(fitting);
      allocator -= fitting.length;
      piece = piece.subarray(fitting.length);
      if (allocator > 0) continue;
      yield Buffer.concat(pieces);
      pieces = [];
      allocator = MAX_PART_BYTES;
    }
  }
  if (pieces.length > 0) yield Buffer.concat(pieces);
}
