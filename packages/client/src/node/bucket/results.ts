import { randomUUID } from "node:crypto";
import type { CopyResultOptions, ResultFile } from "../result-files.ts";
import { type Env, parseBucketAddress } from "./address.ts";
import { Bucket } from "./bucket.ts";

/** Number of files that are copied at the same time. */
const UPLOAD_CONCURRENCY = 4;

/**
 * Checks before anything is paid that a bucket exists and that the login may write there. Throws
 * `TASK_FILE_INVALID`, `LOGIN_MISSING` or `BUCKET_REFUSED`.
 */
export async function checkBucketTarget(address: string, env?: Env, signal?: AbortSignal): Promise<void> {
  const { name, path } = parseBucketAddress(address, "output.to");
  const bucket = await Bucket.open(name, env, signal);
  await bucket.requireWritable([path, "log"].filter(Boolean).join("/"));
}

/** Copies the files of a result into a bucket, with the user's own login. Throws `BUCKET_REFUSED`. */
export async function copyToBucket(options: CopyResultOptions): Promise<void> {
  const { files, env, onProgress } = options;
  const { name, path } = parseBucketAddress(options.to, "output.to");
  const failed = new AbortController();
  const signal = AbortSignal.any([failed.signal, ...(options.signal ? [options.signal] : [])]);
  const bucket = await Bucket.open(name, env, signal);
  const keyOf = (file: ResultFile): string => [path, ...file.path].filter(Boolean).join("/");
  const total = files.reduce((sum, { size }) => sum + size, 0);
  let done = 0;
  const waiting = files.values();
  const next = async (): Promise<void> => {
    for (const file of waiting)
      await bucket.put(keyOf(file), file.absolute, file.size, (bytes) => {
        done += bytes;
        onProgress?.(done, total);
      });
  };
  try {
    await Promise.all(Array.from({ length: UPLOAD_CONCURRENCY }, next));
  } catch (error) {
    failed.abort(error);
    throw error;
  }
}

/**
 * Tells whether everybody could read a new file at this address. Stores grant public access in many ways, so this tries an
 * anonymous read of an empty file. Throws `BUCKET_REFUSED`.
 */
export async function isBucketPublic(address: string, env?: Env, signal?: AbortSignal): Promise<boolean> {
  const { name, path } = parseBucketAddress(address, "output.to");
  const bucket = await Bucket.open(name, env, signal);
  // The name is random, so that the trials of a sweep do not delete each other's probes.
  const key = [path, `.dekuper-probe-${randomUUID()}`].filter(Boolean).join("/");
  await bucket.putEmpty(key);
  try {
    return await bucket.isPublic(key);
  } finally {
    await bucket.remove(key).catch(() => undefined); // without delete permission, the probe stays
  }
}
