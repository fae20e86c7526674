import {
  type BundleInfo,
  DekuperError,
  type Digest,
  inParallel,
  MAX_SEALED_BYTES,
  openBundle,
  PartMemory,
  partsOf,
  sealedSalt,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { AT_ONCE } from "../base/prefetch.ts";
import { type SpendingKey, taskKeyOf } from "../model/keys.ts";
import type { PeerConnections } from "../transport/connections.ts";

/** A checkpoint of all workers. This client has its parts. */
export interface HeldCheckpoint extends BundleInfo {
  /** Every part: of all trees, and last the bundle itself. */
  readonly parts: readonly { readonly name: Digest; readonly size: number }[];
  /** The last step in the run's log when it was copied. */
  readonly step?: number | undefined;
}

/** Where a client keeps the newest checkpoint of a run, in sealed parts. */
export interface CheckpointStore {
  /** Returns the sealed size of a part, in bytes, or undefined if the part is missing. */
  size(part: Digest): Promise<number | undefined>;
  read(part: Digest): Promise<Uint8Array>;
  save(part: Digest, bytes: Uint8Array): Promise<void>;
  /** True if `save` is done with the bytes when it resolves. They may then lie in shared memory that is used again, which is faster. */
  readonly isCopying?: boolean;
  /** Is told the parts of the next checkpoint and their bytes in all, before they come. Throws `DISK_FULL`. */
  expect?(parts: ReadonlySet<Digest>, bytes: number): Promise<void>;
  /** Removes all parts except these and those of the checkpoints that it holds. */
  retain(parts: ReadonlySet<Digest>): Promise<void>;
  /** @internal Deletes the checkpoint before the newest, except for these parts. */
  dropPrevious?(parts?: ReadonlySet<Digest>): Promise<void>;
  /** Makes a checkpoint the newest one. All its parts must have been stored. */
  commit(checkpoint: HeldCheckpoint): Promise<void>;
  /** Returns the newest checkpoint. */
  newest(): Promise<HeldCheckpoint | undefined>;
  /** Returns the checkpoint before the newest, if the store keeps two. */
  previous?(): Promise<HeldCheckpoint | undefined>;
  /** Returns the checkpoint from before the steps fell back, if the store keeps it until they have come further. */
  earlier?(): Promise<HeldCheckpoint | undefined>;
}

/** Where a client keeps the checkpoints of each site of a run. */
export type Checkpoints = (site: number) => CheckpointStore;

/** Downloads it, and returns the function that makes it the store's newest. */
export async function stageCheckpoint(from: {
  readonly links: Pick<PeerConnections, "get">;
  readonly key: SpendingKey;
  readonly node: Address;
  readonly checkpoint: BundleInfo;
  readonly store: CheckpointStore;
  readonly mostBytes: number;
  readonly step?: number | undefined;
  readonly signal: AbortSignal;
}): Promise<() => Promise<void>> {
  const { links, key, node, checkpoint, store, mostBytes, step, signal } = from;
  let total = 0;
  const read = async (name: Digest, memory?: Uint8Array): Promise<Uint8Array> => {
    if ((await store.size(name)) !== undefined) return store.read(name);
    const bytes = await links.get(node, name, signal, memory);
    total += bytes.length;
    if (total > mostBytes)
      throw new DekuperError("BLOB_CORRUPT", "The node's checkpoint is larger than the task's storage.");
    await store.save(name, bytes);
    return bytes;
  };
  const sealed = await read(checkpoint.digest);
  const taskKey = taskKeyOf(key, saltOf(sealed));
  const { workers } = await openBundle(taskKey, sealed);
  const names = new Set<Digest>();
  for (const { tree } of workers)
    if (tree !== undefined) for (const name of await partsOf(taskKey, tree, read)) names.add(name);
  names.add(checkpoint.digest);
  await store.retain(names); // an interrupted copy may have left some
  await store.expect?.(names, checkpoint.size);
  const memory = store.isCopying && checkpoint.size > MAX_SEALED_BYTES ? new PartMemory() : undefined;
  await inParallel(names, AT_ONCE, async (name) => {
    if ((await store.size(name)) !== undefined) return;
    await (memory === undefined ? read(name) : memory.lend((room) => read(name, room)));
  });
  const parts = await Promise.all(
    [...names].map(async (name) => ({ name, size: (await store.size(name)) ?? 0 })),
  );
  return async () => {
    await store.commit({ ...checkpoint, parts, ...(step !== undefined && { step }) });
    await store.retain(names);
  };
}

/** The salt of the task key that sealed a part. Throws `BLOB_CORRUPT`. */
export function saltOf(part: Uint8Array) {
  const salt = sealedSalt(part);
  if (salt === undefined) throw new DekuperError("BLOB_CORRUPT", "The node sent data that is not encrypted.");
  return salt;
}
