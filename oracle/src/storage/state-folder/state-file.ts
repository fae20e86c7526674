import { renameSync, rmSync, writeFileSync } from "node:fs";
import { translateDiskFullError } from "../journal/database.ts";

/** Replaces a small JSON file atomically, or deletes it if `content` is undefined. Throws `DISK_FULL`. */
export function writeStateFile(path: string, content: object | undefined): void {
  try {
    if (content !== undefined) {
      writeFileSync(`${path}.draft`, JSON.stringify(content), { flush: true });
      renameSync(`${path}.draft`, path);
    } else rmSync(path, { force: true });
  } catch (error) {
    throw translateDiskFullError(error);
  }
}
