/**
 * Sends a managed run's checkpoints to the user's bucket, without giving the controller a login.
 *
 * The launching machine presigns the URLs for several providers in advance. Their task ids are unknown then, so the folders are
 * numbered in the order of the run's leases. The controller hands one folder to each provider, and reads it for the next.
 */
import { DekuperError, formatSeconds, onCommandLine, slotsFor, type TaskSpec } from "@dekuper/protocol";
import type { Hex } from "viem";
import {
  type BucketOwner,
  type CheckpointBucket,
  leaseFolderOf,
  MAX_PRESIGN_SECONDS,
  storageOfSite,
} from "../../data/bucket-checkpoints.ts";
import type { PresignedFolder } from "../../data/presigned-bucket.ts";
import type { HostFiles } from "../host.ts";
import type { RunRecord } from "../record.ts";

/** The changes of provider that are signed for: this many for one run, and a share of them for each trial of a sweep. */
const SPARE_FOLDERS = 32;
const MIN_SPARE_FOLDERS = 3;

/** How a controller reaches the bucket. */
export interface BucketPlan {
  readonly access: "presigned" | "login";
  /** For how long presigned URLs last. */
  readonly seconds?: number | undefined;
  /** True if the user has given the controller a disk for the checkpoints that follow. */
  readonly hasFallback: boolean;
}

const folderAt = (id: Hex, position: number): string => `${id.slice(0, 10)}/lease-${position}`;

/** Opens the bucket for a run's checkpoints, if its task names one. */
export function bucketOf(
  files: Pick<HostFiles, "bucket">,
  { id, run, task, managedBucket }: RunRecord,
): CheckpointBucket | undefined {
  const address = (run ?? task)?.spec.checkpoints;
  const bucket = address === undefined ? undefined : files.bucket?.(address);
  if (bucket === undefined || managedBucket === undefined) return bucket;
  return {
    ...bucket,
    // The first order has a lease for each site, and every later order has one.
    folderOf: ({ leases, orders = [] }, { taskId, index }) => {
      const order = orders.indexOf(taskId);
      return folderAt(id, order > 0 ? leases.length + order - 1 : index);
    },
  };
}

export function ownerOf(bucket: CheckpointBucket | undefined): BucketOwner {
  if (bucket?.owner !== undefined) return bucket.owner;
  throw new DekuperError(
    "LOGIN_MISSING",
    "Only a machine with your login can let a controller use the bucket.",
  );
}

/**
 * Decides how a controller reaches the bucket for `seconds`. `loginSeconds` is the remaining life of temporary credentials.
 * Throws `USAGE` if the run could outlast its URLs, and the user has chosen neither a disk nor to share the login.
 */
export function planBucketAccess(
  seconds: number,
  loginSeconds: number | undefined,
  { hasDisk, sharesLogin }: { readonly hasDisk: boolean; readonly sharesLogin: boolean },
): BucketPlan {
  const isTemporary = loginSeconds !== undefined;
  if (sharesLogin && !isTemporary) return { access: "login", hasFallback: hasDisk };
  const lifetime = Math.max(1, Math.min(MAX_PRESIGN_SECONDS, loginSeconds ?? Infinity));
  if (seconds <= lifetime || hasDisk) return { access: "presigned", seconds: lifetime, hasFallback: hasDisk };
  const limit = isTemporary ? "expire with your temporary login, in about" : "last at most";
  const other = isTemporary
    ? "Or use a permanent access key."
    : "Or give --share-bucket-login, which lets the controller's provider do all that your access key can.";
  throw new DekuperError(
    "USAGE",
    `The run may take ${formatSeconds(seconds)}, but presigned URLs for its bucket ${limit} ${formatSeconds(lifetime)}.`,
    {
      details: { field: "checkpoints" },
      hint: [
        onCommandLine(
          `Give --controller-disk with twice the size of a checkpoint, for the time after that. ${other}`,
        ),
      ],
    },
  );
}

/** Presigns the folders of new runs, and for reading those of the runs that they resume from. */
export async function* presignFolders(
  files: Pick<HostFiles, "bucket">,
  records: readonly RunRecord[],
  earlier: readonly RunRecord[],
  seconds: number,
): AsyncGenerator<readonly [string, PresignedFolder]> {
  const slotsOf = (spec: TaskSpec): number => slotsFor(storageOfSite(spec));
  const spare = Math.max(MIN_SPARE_FOLDERS, Math.floor(SPARE_FOLDERS / records.length));
  const buckets = new Map<string | undefined, CheckpointBucket | undefined>(); // the trials of a sweep share one
  for (const record of records) {
    const { id, task } = record;
    const bucket = buckets.get(task?.spec.checkpoints) ?? bucketOf(files, record);
    buckets.set(task?.spec.checkpoints, bucket);
    if (bucket === undefined || task === undefined) continue;
    for (let position = 0; position < (task.spec.providers ?? 1) + spare; position++) {
      const slots = [folderAt(id, position), slotsOf(task.spec), seconds] as const;
      yield [
        slots[0],
        { read: await ownerOf(bucket).signReads(...slots), write: await bucket.signWrites(...slots) },
      ];
    }
  }
  for (const record of earlier) {
    const [{ run }, before] = [record, bucketOf(files, record)];
    if (before === undefined || run === undefined) continue;
    for (const lease of [...(run.former ?? []), ...run.leases]) {
      const folder = leaseFolderOf(before, run, lease);
      yield [folder, { read: await ownerOf(before).signReads(folder, slotsOf(run.spec), seconds) }];
    }
  }
}
