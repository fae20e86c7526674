/** Pure rules for commits: whether the node can keep one, and which one the workers are holding for it. */

import { cacheBytesOf } from "@dekuper/protocol";
import type { WorkerFileState } from "../../cluster/driver.ts";
import type { LeaseRecord } from "../../storage/journal/leases.ts";

type Workers = readonly (WorkerFileState | undefined)[];
type LeaseLimits = Pick<LeaseRecord, "envelope" | "attempt">;

/** Returns how many bytes of one worker's folder a snapshot can hold. */
export function maxSnapshotBytes(
  { envelope, attempt }: LeaseLimits,
  folder: "checkpoint" | "output",
): number {
  if (folder === "output") return envelope.outputBytes;
  // A command may exceed its storage limit slightly before it is stopped.
  const storage = envelope.resources.storageMiB * 2 ** 20 + cacheBytesOf(envelope.resources);
  return storage * (attempt > 1 ? envelope.workers : 1);
}

/** Explains why a restart would not find all the held files, or returns undefined if it would. */
export function commitProblemOf(lease: LeaseLimits, workers: Workers): string | undefined {
  const inMiB = (bytes: number): number => Math.ceil(bytes / 2 ** 20);
  for (const [rank, held] of workers.entries()) {
    const where = workers.length > 1 ? `at worker ${rank}, ` : "";
    if (held?.problem !== undefined) return where + held.problem;
    for (const [folder, bytes = 0, subject, setting] of [
      ["checkpoint", held?.bytes, "CHECKPOINT_DIR has", "resources.storage"],
      ["output", held?.output.bytes, "/output and the working folder have", "output.maxSize"],
    ] as const) {
      if (bytes > maxSnapshotBytes(lease, folder))
        return `${where}${subject} ${inMiB(bytes)} MiB to save, more than \`${setting}\` allows`;
    }
  }
  return undefined;
}

/**
 * Returns each worker's files as of the commit that still has to be copied, if there is one. `confirmed` holds the files
 * of the last commit that this daemon has confirmed, and shows whether a lost worker had a part in it.
 */
export function heldCommitOf(workers: Workers, confirmed: Workers = []): Workers | undefined {
  const hold = workers.find((worker) => worker !== undefined)?.commit?.hold;
  const isAvailable = (worker: WorkerFileState | undefined, rank: number): boolean => {
    if (worker !== undefined) return worker.commit?.hold === hold;
    const lost = confirmed[rank];
    return lost?.hold === hold && lost?.isEmpty === true && lost.output.isEmpty === true;
  };
  if (hold === undefined || !workers.every(isAvailable)) return undefined;
  return workers.map((worker) => worker && { ...worker, ...worker.commit, hasEnded: false });
}
