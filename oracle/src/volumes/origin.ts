import {
  type Digest,
  fittedLineage,
  type KeptVolume,
  lineageOf,
  stampOf,
  type VolumeKey,
} from "@dekuper/protocol";
import type { Line } from "./save-store.ts";

type Origin = Pick<Line, "root" | "parents" | "isBlind" | "hasConflicts" | "by">;

interface Known {
  /** The volume with its last save. */
  readonly last: Pick<KeptVolume, "root"> | undefined;
  /** The root that the lease's pods have already. Null: the volume is empty there. */
  readonly inPods: Digest | null | undefined;
  /** False if their agents fill a volume only once. */
  readonly canRefill: boolean;
}

/** Returns what a run's volume begins with, and the saves that this stands for. Clients up to 0.2.0 leave that to the node. */
export function originOf(
  { from, parents, hasConflicts }: VolumeKey,
  lines: readonly Line[],
  { last, inPods, canRefill }: Known,
): Origin {
  if (parents !== undefined && (canRefill || inPods === undefined))
    return { root: from?.root, parents, hasConflicts };
  const saveWith = (root: Digest | null | undefined) =>
    lines.findLast((line) => line.number > 0 && line.root === (root ?? undefined));
  const isMoved = inPods === undefined && from !== undefined;
  // A moved volume takes the place of the save that the client has seen here.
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
