import { type Digest, fittedLineage, lineageOf, stampOf, type VolumeKey } from "@dekuper/protocol";
import type { VolumeHistoryEntry } from "./save-store.ts";

type VolumeOrigin = Pick<VolumeHistoryEntry, "root" | "parents" | "isBlind" | "hasConflicts" | "by">;

/**
 * Returns a volume's initial contents for a run, and the saves that they descend from. The client chooses them, unless
 * `inPods` gives the Merkle root of what the pods have kept from the run before, which is null for an empty volume.
 */
export function volumeOriginOf(
  { from, parents = {}, hasConflicts }: VolumeKey,
  lines: readonly VolumeHistoryEntry[],
  inPods?: Digest | null,
): VolumeOrigin {
  if (inPods === undefined) return { root: from?.root, parents, hasConflicts };
  const root = inPods ?? undefined;
  const parent = lines.findLast((line) => line.number > 0 && line.root === root);
  return {
    root,
    parents: parent ? fittedLineage(lineageOf(parent)) : {},
    isBlind: parent ? parent.isBlind : root !== undefined,
    hasConflicts: parent?.hasConflicts,
    by: parent && stampOf(parent),
  };
}
