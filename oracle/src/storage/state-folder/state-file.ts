import { rmSync } from "node:fs";
import { writeFileAtomically } from "@dekuper/protocol/host";
import { translateDiskFullError } from "../journal/database.ts";

/** Replaces a small JSON file atomically, or deletes it if `content` is undefined. Throws `DISK_FULL`. */
export function writeStateFile(path: string, content: object | undefined): void {
  try {
    // Root may write it for a daemon that runs as another user.
    if (content !== undefined) writeFileAtomically(path, JSON.stringify(content), { mode: 0o644 });
    else rmSync(path, { force: true });
  } catch (error) {
    throw translateDiskFullError(error);
  }
}
