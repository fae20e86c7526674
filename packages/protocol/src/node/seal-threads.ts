import { extname } from "node:path";
import { hexToBytes } from "viem";
import { plaintextView } from "../sealed/open-part.ts";
import { MAX_SEALED_BYTES } from "../sealed/part-format.ts";
import { inputChanged, type Piece, type SealPieces, sealerOf } from "../sealed/seal-tree.ts";
import type { TaskKey } from "../sealed/task-key.ts";
import type { CryptoThreadReply, DecryptRequest, EncryptRequest } from "./seal-thread.ts";
import { Threads } from "./threads.ts";

/** Chunks smaller than this are encrypted and decrypted on the calling thread. */
const MIN_THREADED_CHUNK_BYTES = 2 ** 20;

/** Returns a chunk encryptor that uses worker threads for files on disk, and the calling thread for everything else. */
export function threadSealer(key: TaskKey): SealPieces {
  const here = sealerOf(key);
  const [seed, salt] = [key.reveal(), hexToBytes(key.salt)];
  return async (pieces, memory = new Uint8Array(new SharedArrayBuffer(MAX_SEALED_BYTES))) => {
    const paths = fileRangesForThread(pieces);
    if (paths === undefined) return here(pieces);
    const sealed = await threadPool.do({ seed, salt, pieces: paths, memory });
    if (sealed.kind === "changed") throw inputChanged(pieces);
    if (sealed.kind === "failed") throw new Error(sealed.message);
    if (sealed.kind === "opened") throw new Error("A thread opened a part that it had to seal.");
    const { name, plain, size } = sealed;
    return { name: `0x${name}`, plain: `0x${plain}`, bytes: memory.subarray(0, size) };
  };
}

/**
 * Returns the file ranges for a worker thread to read, or undefined if a file is not on disk or the chunk is too small for
 * a thread.
 */
function fileRangesForThread(pieces: readonly Piece[]): EncryptRequest["pieces"] | undefined {
  const paths = pieces.flatMap(({ file: { onDisk: path }, offset, length }) =>
    path === undefined ? [] : { path, offset, length },
  );
  const size = pieces.reduce((sum, { length }) => sum + length, 0);
  return paths.length === pieces.length && size >= MIN_THREADED_CHUNK_BYTES ? paths : undefined;
}

/** Decrypts a chunk, using a worker thread if the chunk is in shared memory. See `TaskKey.open`. */
export async function openInThread(
  key: TaskKey,
  sealed: Uint8Array,
  memory?: Uint8Array,
): Promise<Uint8Array> {
  if (
    memory?.buffer instanceof SharedArrayBuffer &&
    sealed.buffer === memory.buffer &&
    sealed.length >= MIN_THREADED_CHUNK_BYTES
  ) {
    const { kind } = await threadPool.do({ dataKey: await key.dataKey(), sealed });
    if (kind === "opened") return plaintextView(sealed);
  }
  return key.open(sealed, memory); // also throws the precise error if the thread failed
}

// Use this file's extension: .ts in the repository, .js in packages.
const threadScriptUrl = new URL(`./seal-thread${extname(import.meta.url)}`, import.meta.url);
const threadPool = new Threads<EncryptRequest | DecryptRequest, CryptoThreadReply>(threadScriptUrl);
