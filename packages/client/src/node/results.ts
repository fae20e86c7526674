import { realpath, stat } from "node:fs/promises";
import { join } from "node:path";
import type { FetchedRun } from "../data/fetch-result.ts";
import type { Env } from "./bucket/address.ts";
import { checkHubTarget, copyToHub } from "./hub-results.ts";
import { type CopiedResult, type CopyResultOptions, resultFiles } from "./result-files.ts";

const importBucketModule = () => import("./bucket/results.ts");
const isHuggingFaceAddress = (address: string) => address.startsWith("hf://");

/** Checks before anything is paid that a result can go to `output.to`. Throws `TASK_FILE_INVALID`, `LOGIN_MISSING` or `BUCKET_REFUSED`. */
export async function checkOutputTarget(address: string, env?: Env, signal?: AbortSignal): Promise<void> {
  return (isHuggingFaceAddress(address) ? checkHubTarget : (await importBucketModule()).checkBucketTarget)(
    address,
    env,
    signal,
  );
}

/**
 * Copies a result folder to a bucket or a Hugging Face repository, with the user's own credentials. Files keep their
 * paths. Logs are not copied to a public destination unless `publicLog` is set. Throws `BUCKET_REFUSED`.
 */
export async function copyResult(
  options: Omit<CopyResultOptions, "files"> & { readonly folder: string },
): Promise<CopiedResult> {
  const files = await resultFiles(options.folder);
  return (isHuggingFaceAddress(options.to) ? copyToHub : (await importBucketModule()).copyToBucket)({
    ...options,
    files,
  });
}

/**
 * Returns the path of a task's `output.folder`, or undefined if there is nothing to copy. Its files replace those at the
 * destination, so a failed run copies none. A provider could make it a symlink to any folder of this machine.
 */
export async function publishedFolder(
  outputPath: string,
  name: string,
  { statement }: { readonly statement: Pick<FetchedRun["statement"], "outcome"> },
): Promise<string | undefined> {
  if (statement.outcome !== "Success") return undefined;
  try {
    const path = join(await realpath(outputPath), name);
    return (await realpath(path)) === path && (await stat(path)).isDirectory() ? path : undefined;
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes(String((error as NodeJS.ErrnoException).code))) return undefined;
    throw error;
  }
}
