import { realpath, stat } from "node:fs/promises";
import { join } from "node:path";
import type { TaskWarning } from "@dekuper/protocol";
import { DekuperError } from "@dekuper/protocol";
import type { SpendingKey } from "../model/keys.ts";
import { isSuccess } from "../model/verdict.ts";
import type { RunRecord } from "../run/record.ts";
import { isConcealed, revealRecord } from "../run/secrets.ts";
import { secretValuesOf } from "../task/preview.ts";
import type { Env } from "./bucket/address.ts";
import { checkHubTarget, copyToHub, isHubPublic } from "./hub-results.ts";
import {
  type CopiedResult,
  type CopyResultOptions,
  containsAny,
  isCheckpointFile,
  isLog,
  type ResultFile,
  resultFiles,
} from "./result-files.ts";

async function destinationOf(address: string) {
  if (address.startsWith("hf://")) return { check: checkHubTarget, isPublic: isHubPublic, copy: copyToHub };
  const { checkBucketTarget, isBucketPublic, copyToBucket } = await import("./bucket/results.ts");
  return { check: checkBucketTarget, isPublic: isBucketPublic, copy: copyToBucket };
}

/**
 * Checks before anything is paid that a result can go to `output.to`, and returns a finding if that place is public. Throws
 * `TASK_FILE_INVALID`, `LOGIN_MISSING` or `BUCKET_REFUSED`.
 */
export async function checkOutputTarget(
  address: string,
  env?: Env,
  signal?: AbortSignal,
): Promise<TaskWarning | undefined> {
  const { check, isPublic } = await destinationOf(address);
  await check(address, env, signal);
  if (!(await isPublic(address, env, signal))) return undefined;
  const message = `${address} is public, so everybody could read this run's output. To prevent that, name a private place under \`output.to\`.`;
  return { kind: "public-output", message };
}

/**
 * Copies a result folder to a bucket or a Hugging Face repository, with the user's own credentials. Files keep their
 * paths. A public destination does not get the result's checkpoint, nor its logs unless `publicLog` is set. Throws
 * `BUCKET_REFUSED`.
 */
export async function copyResult(
  options: Omit<CopyResultOptions, "files"> & {
    readonly folder: string;
    /** @internal True if `folder` is a task's `output.folder`, in which `checkpoint/` is output like any other. */
    readonly isOutputFolder?: boolean | undefined;
    /** @internal Called if the destination is public. Returns the texts that no file there may contain, or throws. */
    readonly beforePublishing?: (() => Promise<readonly string[]>) | undefined;
  },
): Promise<CopiedResult> {
  const { folder, to, publicLog, env, signal, beforePublishing } = options;
  const destination = await destinationOf(to);
  const isPublic = await destination.isPublic(to, env, signal);
  const isCheckpointWithheld = isPublic && !options.isOutputFolder;
  const all = (await resultFiles(folder)).filter((file) => !(isCheckpointWithheld && isCheckpointFile(file)));
  const secrets = (isPublic && (await beforePublishing?.())) || [];
  const isLogWithheld = isPublic && !publicLog && all.some(isLog);
  const [files, withheldFiles]: [ResultFile[], string[]] = [[], []];
  for (const file of all.filter((one) => !(isLogWithheld && isLog(one))))
    if (await containsAny(file, secrets)) withheldFiles.push(file.path.join("/"));
    else files.push(file);
  if (files.length > 0) await destination.copy({ ...options, files });
  return { isLogWithheld, ...(withheldFiles.length > 0 && { withheldFiles }) };
}

/** Returns the secrets to keep out of a run's public copy. Throws `BUCKET_REFUSED` if the run may not be published at all. */
export async function requirePublishable(record: RunRecord, key: SpendingKey): Promise<string[]> {
  const { task } = await revealRecord(record, key);
  const secrets = task === undefined ? [] : secretValuesOf(task);
  if (task?.isCopyPublic && !isConcealed(secrets)) return secrets;
  const why = task?.isCopyPublic
    ? "the run's secrets have been deleted, so its files cannot be searched for them"
    : "you did not agree to that at the launch";
  throw new DekuperError(
    "BUCKET_REFUSED",
    `Nothing was copied to ${task?.copyTo}: it is public, and ${why}.`,
    {
      details: { address: task?.copyTo },
      hint: "The result is on this machine. Upload it yourself, or make that place private and fetch the run again.",
    },
  );
}

/**
 * Returns the path of a task's `output.folder`, or undefined if there is nothing to copy. Its files replace those at the
 * destination, so a failed run copies none. A provider could make it a symlink to any folder of this machine.
 */
export async function publishedFolder(
  outputPath: string,
  name: string,
  result: Parameters<typeof isSuccess>[0],
): Promise<string | undefined> {
  if (!isSuccess(result)) return undefined;
  try {
    const path = join(await realpath(outputPath), name);
    return (await realpath(path)) === path && (await stat(path)).isDirectory() ? path : undefined;
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes(String((error as NodeJS.ErrnoException).code))) return undefined;
    throw error;
  }
}
