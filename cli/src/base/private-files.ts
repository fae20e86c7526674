import { existsSync, mkdirSync } from "node:fs";
import { dirname } from "node:path";
import { DekuperError } from "@dekuper/protocol";
import { writeFileAtomically } from "@dekuper/protocol/host";

/** Writes a file atomically, readable only by this user, and creates its folder if needed. */
export function writePrivateFile(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  writeFileAtomically(path, content);
}

/** Throws `PATH_INVALID` if the path exists, so that a key file is never overwritten. */
export function refuseToOverwrite(path: string, hint: string): void {
  if (!existsSync(path)) return;
  throw new DekuperError("PATH_INVALID", `${path} exists already; a key is never overwritten.`, {
    details: { path },
    hint,
  });
}
