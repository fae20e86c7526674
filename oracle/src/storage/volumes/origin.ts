import {
  type Digest,
  fittedLineage,
  type KeptVolume,
  lineageOf,
  stampOf,
  type VolumeKey,
} from "@dekuper/protocol";
import type { VolumeHistoryEntry } from "./save-store.ts";

type VolumeOrigin = Pick<VolumeHistoryEntry, "root" | "parents" | "isBlind" | "hasConflicts" | "by">;

interface LocalVolumeState {
  /** The volume's latest save on this node, if any. */
  readonly last: Pick<KeptVolume, "root"> | undefined;
  /** The Merkle root of the volume's contents already in the lease's pods. Null if the volume is empty there. */
  readonly inPods: Digest | null | undefined;
  /** False if the pod agents can populate a volume only once. */
  readonly canRefill: boolean;
}

/**
 * Returns a volume's initial contents for a run, and the saves that they descend from. Clients up to Dekuper 0.2.0 leave
 * this choice to the node.
 */
export function volumeOriginOf(
  { from, parents, hasConflicts }: VolumeKey,
  lines: readonly VolumeHistoryEntry[],
  { last, inPods, canRefill }: LocalVolumeState,
): VolumeOrigin {
  if (parents !== undefined && (canRefill || inPods === undefined))
    return { root: from?.root, parents, hasConflicts };
  const saveWith = (root: Digest | null | undefined) =>
    lines.findLast((line) => line.number > 0 && line.root === (root ?? undefined));
  const isMoved = inPods === undefined && from !== undefined;
  // A volume moved from another provider supersedes the save that the client saw on this node.
  const parent = saveWith(inPods === undefined ? last?.root : inPods);
  const root = isMoved ? from.root : inPods === undefined ? last?.root : (inPods ?? undefined);
  return {
    root,
    parents: parent ? fittedLineage(lineageOf(parent)) : {},
    isBlind: isMoved || (parent ? parent.isBlind : root !== undefined),
    hasConflicts: parent?.hasConflicts,
    by: parent && stampOf(parent),
  };
}
