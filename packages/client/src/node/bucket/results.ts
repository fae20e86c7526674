import { type CopiedResult, type CopyResultOptions, isLog, type ResultFile } from "../result-files.ts";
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
export async function copyToBucket(options: CopyResultOptions): Promise<CopiedResult> {
  const { files, env, onProgress } = options;
  const { name, path } = parseBucketAddress(options.to, "output.to");
  const failed = new AbortController();
  const signal = AbortSignal.any([failed.signal, ...(options.signal ? [options.signal] : [])]);
  const bucket = await Bucket.open(name, env, signal);
  const keyOf = (file: ResultFile): string => [path, ...file.path].filter(Boolean).join("/");
  const total = files.reduce((sum, { size }) => sum + size, 0);
  let done = 0;
  const copy = async (some: readonly ResultFile[]): Promise<void> => {
    const waiting = some.values();
    const next = async (): Promise<void> => {
      for (const file of waiting)
        await bucket.put(keyOf(file), file.absolute, file.size, (bytes) => {
          done += bytes;
          onProgress?.(done, total);
        });
    };
    await Promise.all(Array.from({ length: UPLOAD_CONCURRENCY }, next));
  };
  const [logs, others] = [files.filter(isLog), files.filter((file) => !isLog(file))];
  try {
    await copy(others);
    const [log] = logs.map(keyOf);
    const isLogWithheld =
      log !== undefined && !options.publicLog && (await wouldBePublic(bucket, log, others.map(keyOf)[0]));
    if (!isLogWithheld) await copy(logs);
    return { isLogWithheld };
  } catch (error) {
    failed.abort(error);
    throw error;
  }
}

/**
 * Tells whether a new file would be publicly readable. Stores grant public access in many ways, so this tries an anonymous
 * read: of `sibling`, which was just uploaded, or else of an empty probe file at `key`.
 */
async function wouldBePublic(bucket: Bucket, key: string, sibling: string | undefined): Promise<boolean> {
  if (sibling !== undefined) return bucket.isPublic(sibling);
  await bucket.putEmpty(key);
  if (!(await bucket.isPublic(key))) return false;
  await bucket.remove(key).catch(() => undefined); // without delete permission, the probe file stays
  return true;
}
