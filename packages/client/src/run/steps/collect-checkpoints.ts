/** Makes sure that the final checkpoints of an ended run outlive its providers. */

import { type BundleInfo, DekuperError, type Digest, formatBytes, isDekuperError } from "@dekuper/protocol";
import { poll } from "../../base/polling.ts";
import { checkpointLimitOf, stageCheckpoint } from "../../data/checkpoint.ts";
import { deletionTimeOf, finalCheckpointOf, type SiteStatuses } from "../../data/final-checkpoint.ts";
import { isLocalDiskFull } from "../../data/sink.ts";
import { SnapshotList } from "../../lease/resume/snapshot-list.ts";
import { leaseAt } from "../../model/run.ts";
import { lastStepOf } from "../../model/steps.ts";
import { askStatus } from "../../transport/status.ts";
import { bucketOf } from "../managed/bucket.ts";
import { requireOrdered } from "../record.ts";
import type { StepContext } from "./context.ts";
import { FETCHING_LABEL } from "./deliver-checkpoint.ts";

const UPLOAD_POLL_MS = 2_000;
/** A provider gets this long to upload a checkpoint to the bucket, plus the time that its size takes at 80 Mbit/s. */
const MIN_UPLOAD_MS = 60_000;
const MIN_UPLOAD_BYTES_PER_MS = 10_000;

/**
 * Downloads each site's final checkpoint, unless this machine or the task's bucket has it. `unpacked` names those that have
 * just been written into the result folder.
 */
export async function collectFinalCheckpoints(
  context: StepContext,
  sites: SiteStatuses,
  unpacked: readonly Digest[] = [],
): Promise<void> {
  const { account, access, record, signal } = context;
  const run = requireOrdered(record);
  const collecting = sites.map(async (status, site) => {
    const checkpoint = finalCheckpointOf(status, run.spec);
    if (checkpoint === undefined || record.exportedCheckpoints?.includes(checkpoint.digest)) return;
    const store = account.host.files.checkpoints(record)(site);
    const held = await store.newest().catch(() => undefined); // a damaged copy is replaced
    if (held?.digest === checkpoint.digest) return;
    if (status?.bucket !== undefined && (await reachesBucket(context, site, checkpoint))) return;
    if (unpacked.includes(checkpoint.digest)) return;
    const commit = await stageCheckpoint({
      ...access,
      node: leaseAt(run, site).node,
      checkpoint,
      store,
      mostBytes: checkpointLimitOf(run.spec),
      step: status?.snapshot?.step ?? lastStepOf(status?.attempts),
      onProgress: (done, total) => {
        const detail = `${formatBytes(done)} of ${formatBytes(total)}`;
        context.emit({ kind: "activity", doing: FETCHING_LABEL, detail });
      },
      signal,
    });
    await commit();
  });
  await Promise.allSettled(collecting); // the first failure is thrown once nothing writes any more
  await Promise.all(collecting);
}

/** Waits while a provider uploads a checkpoint to the task's bucket. Returns false if it does not arrive there. */
async function reachesBucket(
  { account, access, record, signal, emit }: StepContext,
  site: number,
  { digest, size }: BundleInfo,
): Promise<boolean> {
  const run = requireOrdered(record);
  const { clock, files } = account.host;
  const isUploadOver = async (): Promise<boolean> => {
    const { bucket } = await askStatus(access.links, leaseAt(run, site), signal);
    if (!bucket?.grantedAt || bucket.problem !== undefined || bucket.checkpoint?.digest === digest)
      return true;
    emit({ kind: "activity", doing: "waiting for the final checkpoint to reach your bucket" });
    return false;
  };
  const forMs = MIN_UPLOAD_MS + size / MIN_UPLOAD_BYTES_PER_MS;
  await poll(isUploadOver, { everyMs: UPLOAD_POLL_MS, forMs, signal, clock });
  const bucket = bucketOf(files, record);
  if (bucket === undefined) {
    // Only the machine that has the task knows the bucket, and the provider waits for that machine's acknowledgement.
    const { bucket: upload } = await askStatus(access.links, leaseAt(run, site), signal);
    return upload?.grantedAt === 0 || upload?.checkpoint?.digest === digest;
  }
  const uploads = new SnapshotList({ key: access.key, run, bucket }, site).copies();
  return uploads.then(
    (found) => found.some(({ checkpoint }) => checkpoint === digest),
    () => false, // a bucket that cannot be read proves nothing
  );
}

/** Describes a final checkpoint that has stayed at its provider, although the rest of the result is in `folder`. */
export function checkpointLeftError(
  cause: DekuperError,
  {
    taskId,
    folder,
    sites,
  }: { readonly taskId: string; readonly folder: string; readonly sites: SiteStatuses },
): DekuperError {
  const keptUntil = deletionTimeOf(sites);
  const until = `${new Date(keptUntil * 1000).toISOString().slice(0, 16).replace("T", " ")} UTC`;
  const fetch = `dekuper fetch ${taskId.slice(0, 10)}`;
  const remedy = isLocalDiskFull(cause)
    ? `Free some space and type \`${fetch}\`, or save it on another disk with \`${fetch} --checkpoint --to FOLDER\`.`
    : `\`${fetch}\` tries again.`;
  return new DekuperError(
    cause.code,
    `The result is in ${folder}, but its final checkpoint is not on this machine. ${cause.message}`,
    {
      details: { ...cause.details, folder, keptUntil },
      hint: isDekuperError(cause, "BLOB_NOT_FOUND")
        ? "The provider does not have all of it."
        : `The provider keeps it until ${until}. ${remedy}`,
      cause,
    },
  );
}
