/**
 * Stores checkpoints in the consumer's own S3 bucket, so that they outlive the provider. A node never gets the consumer's
 * credentials, only presigned URLs for numbered files ("slots") in its lease's folder. The first slots hold encrypted
 * manifests, which say where in the other slots each chunk of a checkpoint is.
 */

import {
  BUCKET_SLOTS,
  type BucketGrant,
  type BundleInfo,
  DekuperError,
  type Digest,
  joined,
  type LeaseRef,
  MANIFEST_SLOTS,
  MAX_MANIFEST_PARTS,
  MAX_SEALED_BYTES,
  type Manifest,
  manifestSchema,
  parseJson,
  requireName,
  slotsFor,
  type TaskKey,
  type TaskSpec,
  type TreePart,
  workersOfSite,
} from "@dekuper/protocol";
import { leaseHistoryAt, type NodeLeaseRef, type Run, type RunRef } from "../model/run.ts";
import type { PeerConnections } from "../transport/connections.ts";
import { connectionsFor } from "../transport/trust-gate.ts";

/**
 * The bucket folder in a task's `checkpoints`, opened with the consumer's credentials: see `checkpointBucket`. Paths are
 * relative to this folder.
 */
export interface CheckpointBucket {
  /** Presigns an upload URL for each of the files `0` to `count - 1` in a folder. */
  signWrites(folder: string, count: number, seconds: number): Promise<BucketGrant>;
  signRead(path: string): Promise<string>;
  /** Returns up to `size` bytes, or undefined if there is no such file. */
  read(path: string, offset: number, size: number): Promise<Uint8Array | undefined>;
  /** @internal Names a lease's folder, if that had to be chosen before the lease's task id was known. */
  folderOf?(run: OrderedRunRef, lease: LeaseRef): string;
  /** @internal The Unix time at which access ends, if it rests on URLs that were presigned elsewhere. */
  readonly expiresAt?: number | undefined;
  /** @internal Set where the user's credentials are. */
  readonly owner?: BucketOwner | undefined;
}

/** The ways to give a controller access to a bucket. */
export interface BucketOwner {
  /** Returns the Unix time at which the credentials expire, and all URLs with them. Undefined if they are permanent. */
  loginExpiry(): Promise<number | undefined>;
  /** Returns the credentials as `AWS_*` variables. */
  loginEnv(): Promise<Record<string, string>>;
  /** Like `signWrites`, for downloads. */
  signReads(folder: string, count: number, seconds: number): Promise<BucketGrant>;
}

type OrderedRunRef = RunRef & Partial<Pick<Run, "orders">>;

/** A complete checkpoint in a bucket. */
export interface BucketCheckpoint extends BundleInfo {
  readonly snapshot?: Manifest["snapshot"];
  read(part: Digest): Promise<Uint8Array>;
  link(part: Digest): ReturnType<NonNullable<TreePart["link"]>>;
}

/** S3 limits the lifetime of a presigned URL to one week. */
export const MAX_PRESIGN_SECONDS = 7 * 86_400;
/** How long the URLs stay valid after the lease, to allow for the final upload. */
const FINAL_UPLOAD_SECONDS = 3_600;
const REQUEST_TIMEOUT_MS = 20_000;

/** Each lease has a folder of its own, so no provider can overwrite what another has saved. */
export const leaseFolderOf = (bucket: CheckpointBucket, run: OrderedRunRef, lease: LeaseRef): string =>
  bucket.folderOf?.(run, lease) ?? `${run.taskId.slice(0, 10)}/${lease.taskId.slice(0, 18)}-${lease.index}`;

/** Returns the most that the workers of one provider can save, in bytes. */
export const storageOfSite = (spec: TaskSpec): number =>
  workersOfSite(spec) * spec.resources.storageMiB * 2 ** 20;

/** Gives a lease's node presigned URLs for uploading checkpoints, valid for as long as the run may take. Idempotent. */
export async function grantBucketAccess(
  {
    links,
    bucket,
    run,
  }: {
    readonly links: Pick<PeerConnections, "ask">;
    readonly bucket: CheckpointBucket;
    readonly run: RunRef & Partial<Pick<Run, "order" | "spec" | "choice">>;
  },
  { node, taskId, index }: NodeLeaseRef,
  extendedSeconds = 0,
): Promise<void> {
  const seconds = Math.min(
    MAX_PRESIGN_SECONDS,
    (run.order?.duration ?? 0) + extendedSeconds + FINAL_UPLOAD_SECONDS,
  );
  const slots = run.spec ? slotsFor(storageOfSite(run.spec)) : BUCKET_SLOTS;
  const signed = await bucket.signWrites(leaseFolderOf(bucket, run, { taskId, index }), slots, seconds);
  await connectionsFor(links, run.choice).ask(
    node,
    "grant",
    { taskId, index, links: signed },
    AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  );
}

/** Lists the checkpoints of the most recent provider of a site that uploaded any, newest first. Throws `BUCKET_REFUSED`. */
export async function listBucketCheckpoints(
  bucket: CheckpointBucket,
  key: TaskKey,
  run: RunRef & Pick<Run, "former">,
  site: number,
  leases: readonly LeaseRef[] = leaseHistoryAt(run, site),
): Promise<BucketCheckpoint[]> {
  for (const lease of leases.toReversed()) {
    const folder = leaseFolderOf(bucket, run, lease);
    const slots = Array.from({ length: MANIFEST_SLOTS }, (_, slot) =>
      readManifest(bucket, key, `${folder}/${slot}`),
    );
    const found = (await Promise.all(slots)).filter((manifest) => manifest !== undefined);
    if (found.length > 0)
      return found
        .sort((one, other) => other.sequence - one.sequence)
        .map((manifest) => checkpointFromManifest(bucket, folder, manifest));
  }
  return [];
}

/** Returns undefined for a missing or damaged manifest, so that the previous manifest is used instead. */
async function readManifest(
  bucket: CheckpointBucket,
  key: TaskKey,
  path: string,
): Promise<Manifest | undefined> {
  // Read the file in a single request, because the node may replace it at any time.
  const sealed = (await bucket.read(path, 0, MAX_MANIFEST_PARTS * MAX_SEALED_BYTES)) ?? new Uint8Array();
  try {
    const plain: Uint8Array[] = [];
    for (let at = 0; at < sealed.length; at += MAX_SEALED_BYTES)
      plain.push(await key.open(sealed.subarray(at, at + MAX_SEALED_BYTES)));
    return manifestSchema.parse(parseJson(joined(plain), "manifest"));
  } catch {
    return undefined;
  }
}

/** A pack has hundreds of chunks, which share one signature for this long. */
const URL_REUSE_MS = 10_000;

function checkpointFromManifest(
  bucket: CheckpointBucket,
  folder: string,
  { checkpoint, snapshot, packs }: Manifest,
): BucketCheckpoint {
  const places = new Map<Digest, { readonly path: string; readonly offset: number; readonly size: number }>();
  for (const { slot, parts } of packs) {
    let offset = 0;
    for (const [name, size] of parts) {
      places.set(name, { path: `${folder}/${slot}`, offset, size });
      offset += size;
    }
  }
  const urls = new Map<string, { readonly url: string; readonly at: number }>();
  const missing = (part: Digest): never => {
    throw new DekuperError(
      "BLOB_NOT_FOUND",
      `The checkpoint in the bucket's folder ${folder} lacks the part ${part}.`,
    );
  };
  return {
    ...checkpoint,
    snapshot,
    read: async (part) => {
      const { path, offset, size } = places.get(part) ?? missing(part);
      const bytes = (await bucket.read(path, offset, size)) ?? missing(part);
      await requireName(part, bytes);
      return bytes;
    },
    link: async (part) => {
      const { path, ...range } = places.get(part) ?? missing(part);
      let signed = urls.get(path);
      if (signed === undefined || Date.now() - signed.at > URL_REUSE_MS) {
        signed = { url: await bucket.signRead(path), at: Date.now() };
        urls.set(path, signed);
      }
      return { url: signed.url, ...range };
    },
  };
}
