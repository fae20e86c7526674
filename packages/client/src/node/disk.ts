import { statfsSync } from "node:fs";
import { dirname } from "node:path";
import type { Message } from "@dekuper/protocol";
import { DekuperError, formatBytes } from "@dekuper/protocol";

/** Downloads leave this many bytes free, so that run records can still be written. */
export const HEADROOM_BYTES = 4 * 2 ** 20;

/** Describes a planned write, for the error message if the disk is too full. */
export interface SpaceRequirement {
  readonly folder: string;
  /** The subject of the error message, such as `The checkpoint`. */
  readonly what: string;
  readonly bytes: number;
  readonly hint?: Message | undefined;
}

/** Returns the free bytes on a folder's disk, or infinity if the file system does not report them. The folder need not exist. */
export function freeBytesAt(folder: string): number {
  try {
    const { blocks, bavail, bsize } = statfsSync(folder);
    return blocks === 0 ? Number.POSITIVE_INFINITY : bavail * bsize;
  } catch {
    return dirname(folder) === folder ? Number.POSITIVE_INFINITY : freeBytesAt(dirname(folder));
  }
}

/** Throws `DISK_FULL` if a planned write would fill the disk. */
export function requireDiskSpace(need: SpaceRequirement, headroom: number = HEADROOM_BYTES): void {
  const bytes = need.bytes + headroom;
  if (freeBytesAt(need.folder) < bytes) throw diskFullError({ ...need, bytes });
}

export const isDiskFullError = (error: unknown): boolean =>
  ["ENOSPC", "EDQUOT"].includes((error as NodeJS.ErrnoException | undefined)?.code ?? "");

/** Turns the error of a full disk or quota into `DISK_FULL`. Returns other errors as they are. */
export const translateDiskError = (error: unknown, need: SpaceRequirement): unknown =>
  isDiskFullError(error) ? diskFullError(need, error) : error;

function diskFullError({ folder, what, bytes, hint }: SpaceRequirement, cause?: unknown): DekuperError {
  const free = freeBytesAt(folder);
  // An exhausted quota or a lack of inodes does not show in the free bytes.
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
