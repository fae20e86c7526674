import { statfsSync } from "node:fs";
import { dirname } from "node:path";
import { DekuperError, formatBytes } from "@dekuper/protocol";
import type { Message } from "@dekuper/protocol/internal";

/** Copies leave so many bytes free, so that the records of runs can still be written. */
export const HEADROOM_BYTES = 4 * 2 ** 20;

/** What is written, for the error if it does not fit. */
export interface Need {
  readonly folder: string;
  /** Begins a sentence, such as `The checkpoint`. */
  readonly what: string;
  readonly bytes: number;
  readonly hint?: Message | undefined;
}

/** Returns the free bytes of the disk on which a folder lies or would lie. A file system that does not say has room for all. */
export function freeBytesAt(folder: string): number {
  try {
    const { blocks, bavail, bsize } = statfsSync(folder);
    return blocks === 0 ? Number.POSITIVE_INFINITY : bavail * bsize;
  } catch {
    return dirname(folder) === folder ? Number.POSITIVE_INFINITY : freeBytesAt(dirname(folder));
  }
}

/** Throws `DISK_FULL` before a copy begins that would fill the disk. */
export function requireRoom(need: Need, headroom: number = HEADROOM_BYTES): void {
  const bytes = need.bytes + headroom;
  if (freeBytesAt(need.folder) < bytes) throw diskFull({ ...need, bytes });
}

export const isFull = (error: unknown): boolean =>
  ["ENOSPC", "EDQUOT"].includes((error as NodeJS.ErrnoException | undefined)?.code ?? "");

/** Turns the error of a full disk or quota into `DISK_FULL`. Returns other errors as they are. */
export const diskError = (error: unknown, need: Need): unknown =>
  isFull(error) ? diskFull(need, error) : error;

function diskFull({ folder, what, bytes, hint }: Need, cause?: unknown): DekuperError {
  const free = freeBytesAt(folder);
  // A quota, or a lack of inodes, does not show in the free bytes.
  const has = free < bytes ? `has ${formatBytes(free)} free` : "takes no more";
  return new DekuperError(
    "DISK_FULL",
    `${what} needs ${formatBytes(bytes)} in ${folder}, whose disk ${has}.`,
    {
      details: { path: folder, needs: BigInt(bytes), ...(free < bytes && { free: BigInt(free) }) },
      hint:
        hint ??
        "Free some space there. `dekuper copies` shows and clears what this machine keeps of your runs.",
      cause,
    },
  );
}
