import { randomUUID } from "node:crypto";
import { renameSync, rmSync, writeFileSync } from "node:fs";
import { rename, rm, writeFile } from "node:fs/promises";

interface WriteOptions {
  /** By default, only the owner can read the file. */
  readonly mode?: number;
  /** False is faster, for a file that need not survive a power cut. */
  readonly flush?: boolean;
}

const DEFAULTS = { flag: "wx", mode: 0o600, flush: true } as const;

/** A killed process leaves this file behind, so whoever lists the folder must skip it. */
const temporaryPathOf = (path: string): string => `${path}.${randomUUID()}.part`;

/** Replaces a file, so that readers see either its old content or all of the new. The folder must exist. */
export function writeFileAtomically(
  path: string,
  content: string | Uint8Array,
  options?: WriteOptions,
): void {
  const temporary = temporaryPathOf(path);
  try {
    writeFileSync(temporary, content, { ...DEFAULTS, ...options });
    renameSync(temporary, path);
  } finally {
    rmSync(temporary, { force: true });
  }
}

/** Does the same without blocking, for large files. */
export async function writeFileAtomicallyAsync(path: string, content: string | Uint8Array): Promise<void> {
  const temporary = temporaryPathOf(path);
  try {
    await writeFile(temporary, content, DEFAULTS);
    await rename(temporary, path);
  } finally {
    await rm(temporary, { force: true });
  }
}
