/** Delivers the final checkpoint of a success into its result folder. */

import { type DekuperError, type Digest, formatBytes, isDekuperError } from "@dekuper/protocol";
import { checkpointSpecOf } from "../../data/checkpoint.ts";
import { downloadAndCommit, type SiteBundle } from "../../data/download.ts";
import {
  type CheckpointDestination,
  type DeliveredCheckpoint,
  finalCheckpointOf,
  type SiteStatuses,
} from "../../data/final-checkpoint.ts";
import { isLocalDiskFull } from "../../data/sink.ts";
import { leaseAt } from "../../model/run.ts";
import { lastStepOf } from "../../model/steps.ts";
import { downloadWindowOf } from "../../transport/transfers.ts";
import { isPassingDeliveryError } from "../plan.ts";
import { requireOrdered } from "../record.ts";
import type { StepContext } from "./context.ts";

export interface CheckpointDelivery {
  readonly checkpoint?: DeliveredCheckpoint;
  /** The sites' checkpoints, if the folder has all their contents, so that this machine needs no other copy. */
  readonly digests?: readonly Digest[];
  /** The user's files that were in the way. */
  readonly spared?: readonly string[];
  /** Why the folder lacks the checkpoint. */
  readonly problem?: DekuperError;
}

/**
 * Downloads the sites' final checkpoints, except for the chunks that this machine has copied during the run. Throws only
 * errors that are worth a retry.
 */
export async function deliverFinalCheckpoint(
  { account, access, record, signal, emit }: StepContext,
  sites: SiteStatuses,
  destination: CheckpointDestination,
): Promise<CheckpointDelivery> {
  const { links, key } = access;
  const run = requireOrdered(record);
  const saves = sites.map((status) => {
    const { digest, takenAt = 0 } = finalCheckpointOf(status, run.spec) ?? {};
    return digest ? { digest, takenAt, step: status?.snapshot?.step ?? lastStepOf(status?.attempts) } : null;
  });
  const bundles = new Map<number, SiteBundle>();
  for (const [site, save] of saves.entries()) {
    if (save === null) continue;
    const store = account.host.files.checkpoints(record)(site);
    const download: SiteBundle["read"] = (name, memory) =>
      links.get(leaseAt(run, site).node, name, signal, memory);
    // The store lacks the chunks that are newer than its last copy.
    const read: SiteBundle["read"] = (name, memory) => store.read(name).catch(() => download(name, memory));
    bundles.set(site, { bundle: save.digest, read });
  }
  if (bundles.size === 0) return {};
  const onProgress = (done: number, total: number): void =>
    emit({
      kind: "activity",
      doing: FETCHING_LABEL,
      detail: `${formatBytes(done)} of ${formatBytes(total)}`,
    });
  const from = { key, bundles, onProgress, open: links.openPart, window: downloadWindowOf(links, run) };
  const write = () =>
    destination.write(saves, (sink) =>
      downloadAndCommit({ ...from, sink, spec: checkpointSpecOf(run.spec) }),
    );
  try {
    const { files, skipped, spared } = await write().catch(async (error: unknown) => {
      if (!isLocalDiskFull(error)) throw error;
      // A success no longer needs the copy before its newest.
      await account.host.files.dropCheckpoints?.(record, "previous");
      return write();
    });
    // Only the encrypted checkpoint has a file whose path another worker's file has taken.
    const isWhole = skipped.every(({ reason }) => reason !== "name");
    return {
      checkpoint: { path: destination.path, files, skipped },
      spared,
      ...(isWhole && { digests: [...bundles.values()].map(({ bundle }) => bundle) }),
    };
  } catch (problem) {
    if (signal.aborted || !isDekuperError(problem) || isPassingDeliveryError(problem)) throw problem;
    return { problem };
  }
}

export const FETCHING_LABEL = "fetching the final checkpoint";

/** Describes a final checkpoint that is safe on this machine or in the bucket, but not in the result folder. */
export const describeStoredCheckpoint = (problem: DekuperError, taskId: string): string =>
  `The result folder lacks the final checkpoint. ${problem.message} Another copy is safe, and ` +
  `\`dekuper fetch ${taskId.slice(0, 10)} --checkpoint --to FOLDER\` unpacks it.`;
