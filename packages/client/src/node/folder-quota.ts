/**
 * Limits the total size of a result folder. Each download has a limit of its own, but a provider can make them add up, by
 * reporting restarts whose files are retained or by breaking off downloads. So the quota counts what is on the disk, however
 * it got there. To spare a walk at every snapshot, it adds up writes, and measures again only when that sum hits the limit.
 */

import { lstat, readdir } from "node:fs/promises";
import { join, relative, sep } from "node:path";
import { DekuperError, formatBytes, inParallel, msg, option } from "@dekuper/protocol";

/** What a file, folder or symlink counts for apart from its content, so that empty ones are limited too. */
export const ENTRY_BYTES = 256;
const STAT_BLOCK_BYTES = 512;
const PARALLEL_STATS = 16;

export class FolderQuota {
  maxBytes: number = Number.POSITIVE_INFINITY;
  readonly #folder: string;
  /** An upper bound of the folder's size. */
  #usedBytes: number = Number.POSITIVE_INFINITY;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Throws `DISK_FULL` unless the folder may grow by so many bytes. */
  async require(bytes: number): Promise<void> {
    if (bytes === 0 || this.#usedBytes + bytes <= this.maxBytes) return;
    this.#usedBytes = await sizeOf(this.#folder);
    if (this.#usedBytes + bytes <= this.maxBytes) return;
    throw new DekuperError(
      "DISK_FULL",
      `${this.#folder} would grow beyond ${formatBytes(this.maxBytes)}, the limit for this task's result folder.`,
      {
        details: { path: this.#folder, needs: BigInt(bytes) },
        hint: msg`Move older files out of it, such as its earlier-N folders, or give another folder with ${option("to")}.`,
      },
    );
  }

  /** Like `require`, for bytes that are about to be written. */
  async take(bytes: number): Promise<void> {
    await this.require(bytes);
    this.add(bytes);
  }

  /** Counts at most so many bytes that have been written. */
  add(bytes: number): void {
    this.#usedBytes += bytes;
  }
}

/** A run has only one final checkpoint, and the task's storage limits it. */
const CHECKPOINT_FOLDER = /^(earlier-\d+\/)?(\.dekuper\/)?checkpoint$/;

/** Measures a folder without following symlinks. The holes of sparse files and the checkpoints do not count. */
async function sizeOf(root: string): Promise<number> {
  let bytes = 0;
  const folders = [root];
  for (const folder of folders)
    await inParallel((await readdir(folder).catch(skipUsersEntry)) ?? [], PARALLEL_STATS, async (name) => {
      if (
        name === "checkpoint" &&
        CHECKPOINT_FOLDER.test(relative(root, join(folder, name)).replaceAll(sep, "/"))
      )
        return;
      const facts = await lstat(join(folder, name)).catch(skipUsersEntry);
      bytes += ENTRY_BYTES;
      if (facts?.isDirectory()) folders.push(join(folder, name));
      else if (facts !== undefined) bytes += Math.min(facts.size, facts.blocks * STAT_BLOCK_BYTES);
    });
  return bytes;
}

/** Only the user can delete an entry or make it unreadable. */
function skipUsersEntry(error: NodeJS.ErrnoException): undefined {
  if (!["ENOENT", "EACCES", "EPERM"].includes(error.code ?? "")) throw error;
}
