import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { DekuperError, type Deployment } from "@dekuper/protocol";
import { sweepBackups } from "../journal/backups.ts";
import { pendingMigrations } from "../journal/migrations.ts";
import { databasesIn } from "./databases.ts";

const SQLITE_BUSY = 5;
const SWEEP_EVERY_MS = 3_600_000;
/** The garbage collector would close a lock that nobody refers to. */
const locks = new Set<DatabaseSync>();

/** A state folder that this process alone uses. */
export interface StateFolder {
  /** 32 hex digits, made once per folder: a restart from it is the same instance. */
  readonly instanceId: string;
  release(): void;
}

/**
 * Takes the state folder. Throws `STATE_LOCKED` if another process has it, also in another container: a
 * rolling update starts the new pod before the old one has ended. Throws `VERSION_UNSUPPORTED`, before anything
 * is changed, unless this release can open all its databases. Deletes expired backups until it is released.
 * Calls `onLocked` before it opens a database.
 */
export function openStateFolder(dir: string, onLocked?: () => void): StateFolder {
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const holder = join(dir, "holder");
  // SQLite locks the file through the kernel, which frees it when the process ends, however it ends.
  const lock = new DatabaseSync(join(dir, "lock.sqlite"));
  try {
    lock.exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
  } catch (cause) {
    lock.close();
    if ((cause as { errcode?: number }).errcode !== SQLITE_BUSY) throw cause;
    const name = existsSync(holder) ? `Process ${readFileSync(holder, "utf8")}` : "Another process";
    throw new DekuperError("STATE_LOCKED", `${name} uses the state folder ${dir}.`, {
      cause,
      details: { dir },
    });
  }
  try {
    onLocked?.();
    for (const { folder, tables } of databasesIn(dir)) pendingMigrations(folder, tables);
  } catch (error) {
    lock.close();
    throw error;
  }
  locks.add(lock);
  writeFileSync(holder, `${process.pid} on ${hostname()}`);
  deleteExpiredBackups(dir);
  const sweeping = setInterval(deleteExpiredBackups, SWEEP_EVERY_MS, dir).unref();
  const release = () => {
    clearInterval(sweeping);
    rmSync(holder, { force: true });
    locks.delete(lock);
    lock.close();
  };
  return { instanceId: instanceIdOf(dir), release };
}

/** What the journal records of its deployment. */
export const markOf = ({ taskRegistry, deploymentBlockHash }: Deployment): string =>
  `${taskRegistry} ${deploymentBlockHash}`;

/** A state folder belongs to one deployment for ever. Throws `CHAIN_CHANGED` unless the `known` mark is this one's. */
export function requireDeployment(known: string, deployment: Deployment): void {
  if (known !== markOf(deployment))
    throw new DekuperError("CHAIN_CHANGED", "The state folder belongs to another deployment.", {
      details: { got: markOf(deployment), expected: known },
    });
}

function deleteExpiredBackups(dir: string): void {
  for (const { folder, tables } of databasesIn(dir)) {
    try {
      sweepBackups(join(folder, tables.file), Date.now());
    } catch {
      // A backup that cannot be deleted is no reason to stop leases. The next round tries again.
    }
  }
}

function instanceIdOf(dir: string): string {
  const path = join(dir, "instance-id");
  if (!existsSync(path)) {
    writeFileSync(`${path}.draft`, randomBytes(16).toString("hex"), { mode: 0o600 });
    renameSync(`${path}.draft`, path);
  }
  return readFileSync(path, "utf8");
}
