/** Finds what other runs have written to a volume since some runs started with it. */

import { hasStamp, stampOf } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { LeaseVolumes } from "../../model/volume-keys.ts";
import { conflictsIn } from "./conflicts.ts";
import type { VolumeSnapshot } from "./history.ts";
import { readSnapshotIndex, type VolumeReaders } from "./sides.ts";

type StartingState = Pick<LeaseVolumes["named"][number], "parents" | "savedAt">;

export interface VolumeChange {
  /** The order that saved it. */
  readonly taskId: Hex;
  /** Empty if the run has emptied the volume, or its files cannot be listed. */
  readonly paths: readonly string[];
}

const lineOfStamp = (stamp: string): string => stamp.slice(0, stamp.lastIndexOf("."));

/** The time backs up the lineage, which forgets the oldest providers of a long history. */
const hasMissed = ({ parents, savedAt = 0 }: StartingState, save: VolumeSnapshot): boolean =>
  parents !== undefined && !hasStamp(parents, stampOf(save)) && save.savedAt >= savedAt;

/**
 * Returns the newest change among `saves` that one of `starts` lacks. A run that only reads may save a volume too, after a
 * merge or at a new provider, so only the files that carry its stamp count. A deletion leaves no stamp.
 */
export async function findMissedChange(
  readers: VolumeReaders,
  saves: readonly VolumeSnapshot[],
  starts: readonly StartingState[],
): Promise<VolumeChange | undefined> {
  for (const save of saves.filter((one) => starts.some((start) => hasMissed(start, one)))) {
    const { taskId, root } = save;
    const index = await readSnapshotIndex(readers, save).catch(() => readers.signal?.throwIfAborted());
    if (!root || !index) return { taskId, paths: [] };
    const own = stampOf(save);
    // A merge adds these copies in the name of the run that starts from it.
    const copies = new Set(conflictsIn(index).map(({ copy }) => copy));
    const paths = [...index.files, ...index.links]
      .filter(({ path, by = own }) => lineOfStamp(by) === lineOfStamp(own) && !copies.has(path))
      .map(({ path }) => path);
    if (paths.length > 0) return { taskId, paths };
  }
  return undefined;
}
