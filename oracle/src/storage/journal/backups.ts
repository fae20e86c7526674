import {
  chmodSync,
  closeSync,
  existsSync,
  fsyncSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import type { DatabaseSync } from "node:sqlite";

/**
 * How long a pre-migration backup is retained. It must expire, because it contains encrypted task keys that the journal
 * deletes when their leases end. A week is enough to decide on a rollback.
 */
export const BACKUP_RETENTION_MS = 7 * 86_400_000;

const BACKUP_SUFFIX_PATTERN = /^\.v\d+\.backup(\.draft)?$/;

/** Atomically copies the open database at `path` to `PATH.vVERSION.backup`, with the same file mode. */
export function backUp(db: DatabaseSync, path: string, version: number): void {
  const backup = `${path}.v${version}.backup`;
  const draft = `${backup}.draft`;
  try {
    rmSync(draft, { force: true });
    writeFileSync(draft, "", { mode: 0o600 });
    db.prepare("VACUUM INTO ?").run(draft);
    chmodSync(draft, statSync(path).mode & 0o777);
    fsyncPath(draft);
    renameSync(draft, backup);
    fsyncPath(dirname(path));
  } finally {
    rmSync(draft, { force: true });
  }
}

/** Deletes the backups of the database at `path` that are older than `BACKUP_RETENTION_MS`. `now` is in milliseconds. */
export function sweepBackups(path: string, now: number): void {
  const [folder, file] = [dirname(path), basename(path)];
  if (!existsSync(folder)) return;
  for (const name of readdirSync(folder)) {
    if (!name.startsWith(file) || !BACKUP_SUFFIX_PATTERN.test(name.slice(file.length))) continue;
    const backup = join(folder, name);
    if (statSync(backup).mtimeMs < now - BACKUP_RETENTION_MS) rmSync(backup, { force: true });
  }
}

function fsyncPath(path: string): void {
  const descriptor = openSync(path, "r");
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
