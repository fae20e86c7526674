import {
  type BundleInfo,
  DekuperError,
  type Digest,
  MAX_SEALED_BYTES,
  openBundle,
  openIndex,
  openRoot,
  PartMemory,
  sealedSalt,
  type TaskSpec,
  workersOfSite,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { workAhead } from "../base/prefetch.ts";
import { type SpendingKey, taskKeyOf } from "../model/keys.ts";
import type { PeerConnections } from "../transport/connections.ts";
import { transfersWith } from "../transport/transfers.ts";
import { chunkSizesOf } from "./chunk-sizes.ts";
import type { OutputCopy } from "./output-copy.ts";

/** A checkpoint of all workers, whose chunks are stored on this client. */
export interface StoredCheckpoint extends BundleInfo {
  /** The chunks of every worker's tree, followed by the bundle itself. */
  readonly parts: readonly { readonly name: Digest; readonly size: number }[];
  /** The last training step in the run's log when the checkpoint was copied. */
  readonly step?: number | undefined;
}

/** Identifies one site's checkpoint, and says when it was saved. */
export type SaveInfo = Pick<StoredCheckpoint, "digest" | "takenAt" | "step">;

/** A final checkpoint that this client has as plain files. `copy` has those of all sites. */
export interface UnpackedCheckpoint extends SaveInfo {
  readonly copy: OutputCopy;
}

/** Client-side storage for a run's newest checkpoint, as encrypted chunks. */
export interface CheckpointStore {
  /** Returns the encrypted size of a chunk in bytes, or undefined if the chunk is missing. */
  size(part: Digest): Promise<number | undefined>;
  read(part: Digest): Promise<Uint8Array>;
  save(part: Digest, bytes: Uint8Array): Promise<void>;
  /** True if `save` does not use the bytes after it resolves. Callers can then reuse a shared buffer, which is faster. */
  readonly isCopying?: boolean;
  /** Called before a download with the next checkpoint's chunks and their total size. Throws `DISK_FULL`. */
  expect?(parts: ReadonlySet<Digest>, bytes: number): Promise<void>;
  /** Deletes every chunk that is neither in `parts` nor in one of the stored checkpoints. */
  retain(parts: ReadonlySet<Digest>): Promise<void>;
  /** @internal Deletes the second-newest checkpoint, except for the given chunks. */
  dropPrevious?(parts?: ReadonlySet<Digest>): Promise<void>;
  /** Records a checkpoint as the newest. All of its chunks must already be stored. */
  commit(checkpoint: StoredCheckpoint): Promise<void>;
  newest(): Promise<StoredCheckpoint | undefined>;
  /** Returns the checkpoint before the newest, if the store keeps two. */
  previous?(): Promise<StoredCheckpoint | undefined>;
  /** Returns the checkpoint from before a restart lost training steps, if the store retains it until the run has caught up. */
  earlier?(): Promise<StoredCheckpoint | undefined>;
  /** @internal Returns the final checkpoint from the run's result folder, if it is still as it was delivered. */
  unpacked?(): Promise<UnpackedCheckpoint | undefined>;
}

/** Returns the checkpoint store for one site of a run. */
export type Checkpoints = (site: number) => CheckpointStore;

/** Returns the most that one site's checkpoint can take, in bytes. More is refused, so that no node fills this client's disk. */
export const checkpointLimitOf = (spec: TaskSpec | undefined): number =>
  spec ? 2 * spec.resources.storageMiB * 2 ** 20 * workersOfSite(spec) : Number.POSITIVE_INFINITY;

/** Returns the spec with which to `download` a checkpoint, whose size the task's storage limits. */
export const checkpointSpecOf = (spec: TaskSpec | undefined): TaskSpec | undefined =>
  spec && { ...spec, output: { maxBytes: spec.resources.storageMiB * 2 ** 20 } };

/**
 * Downloads a checkpoint into the store, and returns a function that commits it as the newest. A `fetch` can do so while
 * the run's supervisor still copies, so that function commits neither an incomplete checkpoint nor one that was overtaken.
 */
export async function stageCheckpoint(from: {
  readonly links: Pick<PeerConnections, "get">;
  readonly key: SpendingKey;
  readonly node: Address;
  readonly checkpoint: BundleInfo;
  readonly store: CheckpointStore;
  readonly mostBytes: number;
  readonly step?: number | undefined;
  /** Called with the bytes downloaded so far and the checkpoint's size. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly signal: AbortSignal;
}): Promise<() => Promise<void>> {
  const { links, key, node, checkpoint, store, mostBytes, step, onProgress, signal } = from;
  const readNewest = () => store.newest().catch(() => undefined); // a damaged copy is replaced
  const before = await readNewest();
  let total = 0;
  const read = async (name: Digest, memory?: Uint8Array): Promise<Uint8Array> => {
    if ((await store.size(name)) !== undefined) return store.read(name);
    const bytes = await links.get(node, name, signal, memory);
    total += bytes.length;
    if (total > mostBytes)
      throw new DekuperError("BLOB_CORRUPT", "The node's checkpoint is larger than the task's storage.");
    await store.save(name, bytes);
    onProgress?.(Math.min(total, checkpoint.size), checkpoint.size);
    return bytes;
  };
  const sealed = await read(checkpoint.digest);
  const taskKey = taskKeyOf(key, saltOf(sealed));
  const { workers } = await openBundle(taskKey, sealed);
  const names = new Set<Digest>();
  const sizes = new Map<Digest, number>();
  for (const { tree } of workers) {
    if (tree === undefined) continue;
    const root = await openRoot(taskKey, tree, read);
    const index = await openIndex(taskKey, root, read);
    const sizeOf = chunkSizesOf([index]);
    for (const name of [tree, ...root.index, ...index.parts]) names.add(name);
    for (const name of index.parts) sizes.set(name, sizeOf(name));
  }
  names.add(checkpoint.digest);
  await store.retain(names); // delete chunks left over from an interrupted copy
  await store.expect?.(names, checkpoint.size);
  const memory = store.isCopying && checkpoint.size > MAX_SEALED_BYTES ? new PartMemory() : undefined;
  const window = transfersWith(links, node).get;
  const sizeOf = (name: Digest): number => sizes.get(name) ?? 0;
  await workAhead(names, { window, sizeOf }, async (name, failed) => {
    if ((await store.size(name)) !== undefined) return;
    const get = async (onMoved: (bytes: number) => void): Promise<void> => {
      const bytes = await (memory?.lend((room) => read(name, room), sizeOf(name)) ?? read(name));
      onMoved(bytes.length);
    };
    await window.run(sizeOf(name), get, AbortSignal.any([signal, failed]));
  });
  return async () => {
    const newest = await readNewest();
    if (newest !== undefined && newest.digest !== before?.digest && newest.takenAt > checkpoint.takenAt)
      return;
    const parts = await Promise.all(
      [...names].map(async (name) => ({ name, size: (await store.size(name)) ?? 0 })),
    );
    if (parts.some(({ size }) => size === 0))
      throw new DekuperError("WRONG_STATE", "Another process has deleted a part of the checkpoint's copy.", {
        retryable: true,
      });
    await store.commit({ ...checkpoint, parts, ...(step !== undefined && { step }) });
    await store.retain(names);
  };
}

/** Returns the salt of the task key that encrypted a chunk. Throws `BLOB_CORRUPT`. */
export function saltOf(part: Uint8Array) {
  const salt = sealedSalt(part);
  if (salt === undefined) throw new DekuperError("BLOB_CORRUPT", "The node sent data that is not encrypted.");
  return salt;
}
