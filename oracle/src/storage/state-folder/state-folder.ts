import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { DekuperError, type Deployment } from "@dekuper/protocol";
import { writeFileAtomically } from "@dekuper/protocol/host";
import { sweepBackups } from "../journal/backups.ts";
import { pendingMigrations } from "../journal/migrations.ts";
import { databasesIn } from "./databases.ts";

const SQLITE_BUSY = 5;
const SWEEP_EVERY_MS = 3_600_000;
/** Keeps a reference to each held lock, so that the garbage collector does not close it. */
const locks = new Set<DatabaseSync>();

/** A state folder that this process has locked for exclusive use. */
export interface StateFolder {
  /** 32 hex digits, generated once per folder, so a daemon that restarts from the same folder keeps its ID. */
  readonly instanceId: string;
  release(): void;
}

/**
 * Locks the state folder, and periodically deletes expired database backups until the lock is released. Calls `onLocked`
 * before opening any database.
 * @throws `STATE_LOCKED` if another process holds the lock, even in another container: a rolling update starts the new pod
 * before the old one has exited.
 * @throws `VERSION_UNSUPPORTED`, before changing any database, if this release cannot open them all.
 */
export function openStateFolder(dir: string, onLocked?: () => void): StateFolder {
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const holder = join(dir, "holder");
  // SQLite uses a kernel file lock, which is released even if the process crashes.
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

/** Returns the string that identifies a deployment of the contracts in the state database. */
export const deploymentIdOf = ({ taskRegistry, deploymentBlockHash }: Deployment): string =>
  `${taskRegistry} ${deploymentBlockHash}`;

/** A state folder is permanently tied to one deployment. Throws `CHAIN_CHANGED` if the stored ID, `known`, does not match. */
export function requireDeployment(known: string, deployment: Deployment): void {
  if (known !== deploymentIdOf(deployment))
    throw new DekuperError("CHAIN_CHANGED", "The state folder belongs to another deployment.", {
      details: { got: deploymentIdOf(deployment), expected: known },
    });
}

function deleteExpiredBackups(dir: string): void {
  for (const { folder, tables } of databasesIn(dir)) {
    try {
      sweepBackups(join(folder, tables.file), Date.now());
    } catch {
      // Failing to delete a backup is no reason to stop the leases. The next sweep tries again.
    }
  }
}

function instanceIdOf(dir: string): string {
  const path = join(dir, "instance-id");
  if (!existsSync(path)) writeFileAtomically(path, randomBytes(16).toString("hex"));
  return readFileSync(path, "utf8");
}
