/** Gets a task's encrypted spec, inputs and saved data to a node before the order. */

import {
  type FolderTree,
  type LeaseRef,
  ranksOfSite,
  siteOf,
  type TaskSpec,
  type UnnamedPart,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { type ResumableTask, restoreDataForLease } from "../../data/restore.ts";
import type { PreparedTask } from "../../task/task.ts";
import { type SendOptions, type UploadConnections, uploadChunks } from "./chunks.ts";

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
