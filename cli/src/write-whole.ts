import { existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { DekuperError } from "@dekuper/protocol";

/** Writes a file atomically, readable only by this user, and creates its folder if needed. */
export function writeFileAtomically(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const draft = `${path}.${process.pid}.draft`;
  writeFileSync(draft, content, { mode: 0o600, flush: true });
  renameSync(draft, path);
}

/** Throws `PATH_INVALID` if the path exists, so that a key file is never overwritten. */
export function refuseToOverwrite(path: string, hint: string): void {
  if (!existsSync(path)) return;
  throw new DekuperError("PATH_INVALID", `${path} exists already; a key is never overwritten.`, {
    details: { path },
    hint,
  });
}
