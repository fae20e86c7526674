import { createReadStream } from "node:fs";
import { readdir, stat } from "node:fs/promises";
import { join, relative, sep } from "node:path";
import { METADATA_FOLDER } from "../data/sink.ts";
import type { Env } from "./bucket/address.ts";
import { GIT_IGNORE } from "./git-ignore.ts";

/** A file of a result on this machine. */
export interface ResultFile {
  readonly absolute: string;
  /** The segments of the file's path within the result folder. */
  readonly path: readonly string[];
  /** The size in bytes. */
  readonly size: number;
}

/** The files of a result, and the place to copy them to. */
export interface CopyResultOptions {
  readonly files: readonly ResultFile[];
  /** For example `s3://bucket/results` or `hf://org/name`. */
  readonly to: string;
  /** Copies the logs even if everyone can read them at `to`. Default: false. */
  readonly publicLog?: boolean | undefined;
  readonly env?: Env | undefined;
  /** Reports the bytes copied so far and the total bytes. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Reports what was omitted when a result was copied. */
export interface CopiedResult {
  /** The logs were not copied, because everyone can read the copy. */
  readonly isLogWithheld: boolean;
  /** The files that were not copied, because everyone can read the copy and they contain a secret of the run. */
  readonly withheldFiles?: readonly string[] | undefined;
}

/**
 * Tells whether a file is a worker's log, including logs of earlier attempts or providers. The task's own files are in
 * `output/`.
 */
export const isLog = ({ path }: ResultFile): boolean =>
  /^(earlier-|earlier-\d+\/)?logs?(\/|$)/.test(path.join("/"));

/** Tells whether a file belongs to the final checkpoint. */
export const isCheckpointFile = ({ path }: ResultFile): boolean => path[0] === "checkpoint";

/** Matches the run's record, the files of a pod's home and temporary folders, and an earlier run's checkpoint. */
const PRIVATE_PATH = /^(record|private|earlier-\d+\/(private|checkpoint|\.dekuper))\//;

/** Lists the files in a result folder that may be copied elsewhere. Symlinks are skipped, because buckets cannot store them. */
export async function resultFiles(folder: string): Promise<readonly ResultFile[]> {
  const files: ResultFile[] = [];
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    const absolute = join(entry.parentPath, entry.name);
    const path = relative(folder, absolute).split(sep);
    if (
      entry.isFile() &&
      path[0] !== METADATA_FOLDER &&
      path[0] !== GIT_IGNORE &&
      !PRIVATE_PATH.test(path.join("/"))
    )
      files.push({ absolute, path, size: (await stat(absolute)).size });
  }
  return files;
}

/** Tells whether a file contains any of these texts. */
export async function containsAny({ absolute }: ResultFile, texts: readonly string[]): Promise<boolean> {
  if (texts.length === 0) return false;
  const overlap = Math.max(...texts.map((text) => Buffer.byteLength(text)));
  let window = Buffer.alloc(0);
  for await (const chunk of createReadStream(absolute, { highWaterMark: 2 ** 20 })) {
    window = Buffer.concat([window.subarray(-overlap), chunk]);
    if (texts.some((text) => window.includes(text))) return true;
  }
  return false;
}
