/**
 * A page backs up a run's checkpoints and output in storage that outlasts it, so that their size is not limited by its memory.
 * Chunks are written first and a manifest last, so a page that closes at any moment leaves the previous version whole.
 */

import { DekuperError, type TaskKey } from "@dekuper/protocol";

/** Named byte arrays for one run, which only one page uses at a time. */
export interface BackupStorage {
  namesStartingWith(prefix: string): Promise<readonly string[]>;
  read(name: string): Promise<Uint8Array | undefined>;
  /** Writes all of the bytes or none. Throws `DISK_FULL`, with `details.path`. */
  write(name: string, bytes: Uint8Array): Promise<void>;
  delete(names: readonly string[]): Promise<void>;
}

export interface Backup {
  readonly storage: BackupStorage;
  /** Encrypts the output, which includes the files of the pods' home folders. Checkpoints arrive encrypted. */
  readonly key: TaskKey;
}

export async function readChunk(storage: BackupStorage, name: string): Promise<Uint8Array> {
  const bytes = await storage.read(name);
  if (bytes === undefined)
    throw new DekuperError("BLOB_NOT_FOUND", "The browser has deleted a part of the run's backup.");
  return bytes;
}

/** Caches what `load` returns, unless it fails. */
export function loadedOnce<Value>(load: () => Promise<Value>): () => Promise<Value> {
  let loading: Promise<Value> | undefined;
  return () => {
    loading ??= load().catch((error: unknown) => {
      loading = undefined;
      throw error;
    });
    return loading;
  };
}
