/**
 * Gets a task's encrypted chunks to a node before the order. Where possible, the node fetches chunks directly from a
 * bucket or another node, so that large checkpoints bypass the user's connection. This machine uploads the rest, including
 * any chunks whose direct transfer failed.
 */

import {
  type FolderTree,
  inParallel,
  type LeaseRef,
  PartMemory,
  ranksOfSite,
  siteOf,
  type TaskSpec,
  type TreePart,
  type UnnamedPart,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { PARALLEL_TRANSFERS } from "../../base/prefetch.ts";
import { NodeToNodeCopier, type RemoteChunk } from "../../data/copy.ts";
import { type ResumableTask, restoreDataForLease } from "../../data/restore.ts";
import type { PreparedTask } from "../../task/task.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { pullFromBucket } from "./bucket-pull.ts";

/** Without `ask`, chunks from the output of earlier runs are relayed through this machine. */
type UploadConnections = Pick<PeerConnections, "put"> & Partial<Pick<PeerConnections, "ask">>;

export interface SendOptions {
  /** Called with the bytes uploaded so far and the total. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Uploads what a node needs before the order: the encrypted spec, the inputs, and any saved data to resume from. Inputs
 * are encrypted during the upload. Idempotent: data that the node already has is skipped.
 */
export async function sendTask(
  links: UploadConnections,
  node: Address,
  lease: LeaseRef,
  task: Pick<PreparedTask, "sealedSpec" | "inputs" | "borrowed"> &
    Partial<Pick<PreparedTask, "spec">> &
    ResumableTask,
  options: SendOptions & { readonly more?: readonly UnnamedPart[] | undefined } = {},
): Promise<void> {
  const { sealedSpec, inputs, borrowed = [] } = task;
  const saved = await restoreDataForLease(task, lease.index);
  await uploadChunks(
    links,
    node,
    lease,
    [
      sealedSpec,
      ...saved.parts,
      ...borrowed,
      ...inputChunksForLease(inputs, task.spec, lease.index),
      ...(options.more ?? []),
    ],
    options,
  );
  if (inputs === undefined) return;
  const { ends } = await inputs.sealed(options.signal);
  await uploadChunks(links, node, lease, ends, { signal: options.signal });
}

/** Returns the input chunks that a lease's workers need. Their ranks are relative to the lease's first worker. */
export function inputChunksForLease(
  inputs: FolderTree | undefined,
  spec: TaskSpec | undefined,
  index: number,
): UnnamedPart[] {
  const ranks = spec && ranksOfSite(spec, siteOf(spec, index));
  return (inputs?.contents ?? []).flatMap((part): UnnamedPart | [] => {
    const rank = part.rank === undefined ? undefined : ranks?.indexOf(part.rank);
    if (rank === -1) return [];
    return {
      size: part.size,
      rank,
      get knownName() {
        return part.knownName;
      },
      named: async (memory) => ({ ...(await part.named(memory)), rank }),
    };
  });
}

/** Replaces a chunk's estimated size with the exact size, which a node needs before the upload. */
async function withExactSize(part: TreePart): Promise<TreePart> {
  if (part.isEstimate !== true) return part;
  const bytes = await part.seal();
  return { name: part.name, rank: part.rank, size: bytes.length, seal: async () => bytes };
}

/**
 * Uploads chunks to a node in parallel, skipping those that it already has. Chunks from an earlier run's output are copied
 * directly between the nodes if they can reach each other. Idempotent.
 */
export async function uploadChunks(
  links: UploadConnections,
  node: Address,
  lease: LeaseRef,
  parts: readonly (TreePart | UnnamedPart)[],
  { onProgress, signal }: SendOptions = {},
): Promise<void> {
  const total = parts.reduce((sum, { size }) => sum + size, 0);
  const memory = new PartMemory();
  const sent = new Set<string>();
  let done = 0;
  const note = (arrived: readonly TreePart[]): void => {
    for (const part of arrived) {
      sent.add(part.name);
      done += part.size;
    }
    onProgress?.(done, total);
  };
  // Try direct transfers first. This machine then relays whatever the node could not fetch itself.
  if (links.ask !== undefined) {
    const asking = { ask: links.ask.bind(links) };
    const named = parts.filter((part): part is TreePart => !("named" in part));
    await pullFromBucket(named, { links: asking, node, lease, onPulled: note, signal });
    const far = named.filter(
      (part): part is TreePart & RemoteChunk => part.at !== undefined && !sent.has(part.name),
    );
    await new NodeToNodeCopier(asking, node, lease).copy(far, note, signal);
  }
  const rest = parts.filter((part) => "named" in part || !sent.has(part.name));
  await inParallel(rest, PARALLEL_TRANSFERS, (part) =>
    memory.lend(async (room) => {
      signal?.throwIfAborted();
      let before = 0;
      const report = (sentBytes: number) => {
        const bytes = Math.min(sentBytes, part.size);
        done += bytes - before; // negative if the connection broke
        before = bytes;
        onProgress?.(done, total);
      };
      const named = "named" in part ? await part.named(room) : await withExactSize(part);
      if (!sent.has(named.name))
        await links.put(node, lease, { ...named, seal: () => named.seal(room) }, signal, report);
      sent.add(named.name);
      report(part.size);
    }),
  );
}
