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
import { AT_ONCE } from "../../base/prefetch.ts";
import { NodeCopy, type RemoteChunk } from "../../data/copy.ts";
import { leaseDataOf, type Restoring } from "../../data/restore.ts";
import type { PreparedTask } from "../../task/task.ts";
import type { PeerConnections } from "../../transport/connections.ts";

/** Without `ask`, parts of earlier runs' outputs pass through this machine. */
type Sender = Pick<PeerConnections, "put"> & Partial<Pick<PeerConnections, "ask">>;

export interface SendOptions {
  /** Bytes done so far and in all. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Uploads what a node needs before it is hired: the sealed spec, the inputs, and the saved data that it goes on from. Seals the inputs
 * meanwhile. Safe to repeat: it skips what the node has.
 */
export async function sendTask(
  links: Sender,
  node: Address,
  lease: LeaseRef,
  task: Pick<PreparedTask, "sealedSpec" | "inputs" | "borrowed"> &
    Partial<Pick<PreparedTask, "spec">> &
    Restoring,
  options: SendOptions & { readonly more?: readonly UnnamedPart[] | undefined } = {},
): Promise<void> {
  const { sealedSpec, inputs, borrowed = [] } = task;
  const saved = await leaseDataOf(task, lease.index);
  await uploadChunks(
    links,
    node,
    lease,
    [
      sealedSpec,
      ...saved.parts,
      ...borrowed,
      ...contentsAt(inputs, task.spec, lease.index),
      ...(options.more ?? []),
    ],
    options,
  );
  if (inputs === undefined) return;
  const { ends } = await inputs.sealed(options.signal);
  await uploadChunks(links, node, lease, ends, { signal: options.signal });
}

/** Returns the contents of the inputs that the workers of a lease need. Their ranks count from the lease's first worker. */
export function contentsAt(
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

/** Returns a part with its exact size, which a node must be told first. */
async function measured(part: TreePart): Promise<TreePart> {
  if (part.isEstimate !== true) return part;
  const bytes = await part.seal();
  return { name: part.name, rank: part.rank, size: bytes.length, seal: async () => bytes };
}

/** Makes a node get a part from a bucket. Returns whether it could. */
async function pull(
  links: Pick<PeerConnections, "ask">,
  node: Address,
  { taskId, index }: LeaseRef,
  part: TreePart,
  signal?: AbortSignal,
): Promise<boolean> {
  const { name: digest, link, rank } = part;
  try {
    if (link !== undefined)
      await links.ask(
        node,
        "pull",
        { taskId, index, digest, ...(await link()), ...(rank !== undefined && { rank }) },
        signal,
      );
    return link !== undefined;
  } catch {
    signal?.throwIfAborted();
    return false;
  }
}

/**
 * Uploads parts to a node, several at the same time. Skips those that it has. Those of an earlier run's output go directly from node
 * to node, if the two can reach each other. Safe to repeat.
 */
export async function uploadChunks(
  links: Sender,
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
  // This machine passes on what the node cannot get by itself.
  if (links.ask !== undefined) {
    const asking = { ask: links.ask.bind(links) };
    const named = parts.filter((part): part is TreePart => !("named" in part));
    await inParallel(
      named.filter(({ link }) => link),
      AT_ONCE,
      async (part) => {
        if (await pull(asking, node, lease, part, signal)) note([part]);
      },
    );
    const far = named.filter(
      (part): part is TreePart & RemoteChunk => part.at !== undefined && !sent.has(part.name),
    );
    await new NodeCopy(asking, node, lease).copy(far, note, signal);
  }
  const rest = parts.filter((part) => "named" in part || !sent.has(part.name));
  await inParallel(rest, AT_ONCE, (part) =>
    memory.lend(async (room) => {
      signal?.throwIfAborted();
      let before = 0;
      const report = (sentBytes: number) => {
        const bytes = Math.min(sentBytes, part.size);
        done += bytes - before; // less than before, if the connection broke
        before = bytes;
        onProgress?.(done, total);
      };
      const named = "named" in part ? await part.named(room) : await measured(part);
      if (!sent.has(named.name))
        await links.put(node, lease, { ...named, seal: () => named.seal(room) }, signal, report);
      sent.add(named.name);
      report(part.size);
    }),
  );
}
