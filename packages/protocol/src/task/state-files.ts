/** Guesses which files of a snapshot are the script's save, so that node and client agree on what the previous save is. */
import type { TreeFile } from "../sealed/tree.ts";

/** Beside a file of this size, smaller ones are taken for settings and metrics. */
export const LARGE_FILE_BYTES: number = 2 ** 20;
const LOG_PATH = /\.(log|out|err|jsonl|csv|wandb)$|\.tfevents\.|(^|[/_-])logs?[\d_-]*(\.txt)?$/i;

/** Returns those of a folder's files that probably hold the script's state. */
export function stateFilesOf(all: readonly TreeFile[]): TreeFile[] {
  const files = all.filter(({ path }) => !LOG_PATH.test(path));
  const large = files.filter(({ size }) => size >= LARGE_FILE_BYTES);
  return large.length > 0 ? large : files;
}

/** Returns the latest modification time in Unix milliseconds, or 0 without files. */
export const lastWriteOf = (files: readonly TreeFile[]): number =>
  files.reduce((last, { mtime }) => Math.max(last, mtime), 0);
