import type { Env } from "./bucket/address.ts";
import { checkHubTarget, copyToHub } from "./hub-results.ts";
import { type CopiedResult, type ResultCopy, resultFiles } from "./result-files.ts";

const buckets = () => import("./bucket/results.ts");
const isHub = (address: string) => address.startsWith("hf://");

/** Checks before anything is paid that a result can go to `output.to`. Throws `TASK_FILE_INVALID`, `LOGIN_MISSING` or `BUCKET_REFUSED`. */
export async function checkTarget(address: string, env?: Env, signal?: AbortSignal): Promise<void> {
  return (isHub(address) ? checkHubTarget : (await buckets()).checkBucketTarget)(address, env, signal);
}

/**
 * Copies a result folder to a bucket or a Hugging Face repository, with the user's own credentials. Files keep their
 * paths. Logs are not copied to a public destination unless `publicLog` is set. Throws `BUCKET_REFUSED`.
 */
export async function copyResult(
  options: Omit<ResultCopy, "files"> & { readonly folder: string },
): Promise<CopiedResult> {
  const files = await resultFiles(options.folder);
  return (isHub(options.to) ? copyToHub : (await buckets()).copyToBucket)({ ...options, files });
}
