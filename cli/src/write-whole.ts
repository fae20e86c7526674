import { existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { DekuperError } from "@dekuper/protocol";

/** Writes a file that appears whole or not at all, and that only this user can read. Makes its folder. */
export function writeWhole(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const draft = `${path}.${process.pid}.draft`;
  writeFileSync(draft, content, { mode: 0o600, flush: true });
  renameSync(draft, path);
}

/** Throws `PATH_INVALID` if a file for a key exists. */
export function refuseToOverwrite(path: string, hint: string): void {
  if (!existsSync(path)) return;
  throw new DekuperError("PATH_INVALID", `${path} exists already; a key is never overwritten.`, {
    details: { path },
    hint,
  });
}
