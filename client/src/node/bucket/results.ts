import { isDekuperError } from "@dekuper/protocol";
import type { ResultCopy } from "../result-files.ts";
import { Bucket, parseBucketAddress } from "./bucket.ts";
import type { Env } from "./login.ts";

/** Number of files that are copied at the same time. */
const AT_ONCE = 4;

/**
 * Checks before anything is paid that a bucket exists and that there is a login for it. A login that may only write is fine. Throws
 * `TASK_FILE_INVALID`, `LOGIN_MISSING` or `BUCKET_REFUSED`.
 */
export async function checkBucketTarget(address: string, env?: Env, signal?: AbortSignal): Promise<void> {
  const { name, path } = parseBucketAddress(address, "output.to");
  const bucket = await Bucket.open(name, env, signal);
  await bucket.list(path, 1).catch((error: unknown) => {
    if (!isDekuperError(error) || error.details.reason !== "AccessDenied") throw error;
  });
}

/** Copies the files of a result into a bucket, with the user's own login. Throws `BUCKET_REFUSED`. */
export async function copyToBucket(options: ResultCopy): Promise<void> {
  const { files, env, onProgress } = options;
  const { name, path } = parseBucketAddress(options.to, "output.to");
  const failed = new AbortController();
  const signal = AbortSignal.any([failed.signal, ...(options.signal ? [options.signal] : [])]);
  const bucket = await Bucket.open(name, env, signal);
  const total = files.reduce((sum, { size }) => sum + size, 0);
  let done = 0;
  const waiting = files.values();
  const copy = async () => {
    for (const { absolute, path: own, size } of waiting)
      await bucket.put([path, ...own].filter(Boolean).join("/"), absolute, size, (bytes) => {
        done += bytes;
        onProgress?.(done, total);
      });
  };
  try {
    await Promise.all(Array.from({ length: AT_ONCE }, copy));
  } catch (error) {
    failed.abort(error);
    throw error;
  }
}
