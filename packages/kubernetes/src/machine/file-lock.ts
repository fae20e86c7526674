import { execFileSync } from "node:child_process";
import { closeSync, fstatSync, mkdirSync, openSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { KubernetesError } from "../errors.ts";
import { readJson } from "../settings.ts";
import { identify, isAlive, type ProcessIdentity } from "./processes.ts";

export interface LockOptions {
  /** How long to wait for another holder, in milliseconds. Default 0: fail at once. */
  waitMs?: number;
  /** Called once if another process holds the lock. */
  onWait?: (holder: ProcessIdentity) => void;
  signal?: AbortSignal | undefined;
}

/** Returns the living process that holds the lock. */
export function lockHolder(path: string): ProcessIdentity | undefined {
  const holder = readJson<ProcessIdentity | null>(path);
  return holder && isAlive(holder) ? holder : undefined;
}

/**
 * Takes an exclusive lock: a file that names its holder. Takes over the lock of a dead process, even if another
 * process has its pid now. Throws `LOCK_HELD`.
 */
export async function acquireLock(path: string, options: LockOptions = {}): Promise<{ release(): void }> {
  const deadline = Date.now() + (options.waitMs ?? 0);
  for (let isTold = false; ; await delay(50)) {
    options.signal?.throwIfAborted();
    const holder = lockHolder(path);
    if (!holder && tryLock(path)) return { release: () => rmSync(path, { force: true }) };
    if (!holder) continue;
    if (Date.now() >= deadline) {
      throw new KubernetesError("LOCK_HELD", `another process (pid ${holder.pid}) holds ${path}`, {
        details: { path, holder },
      });
    }
    if (!isTold) options.onWait?.(holder);
    isTold = true;
  }
}

/** Writes this process into the file, unless another one was faster. flock(1) lets one process try at a time. */
function tryLock(path: string): boolean {
  mkdirSync(dirname(path), { recursive: true });
  const file = openSync(path, "a");
  try {
    execFileSync("flock", ["--exclusive", "3"], { stdio: ["ignore", "ignore", "pipe", file] });
    // If a holder has deleted the file since we opened it, other processes now lock a new one.
    if (lockHolder(path) || fstatSync(file).nlink === 0) return false;
    writeFileSync(path, JSON.stringify(identify(process.pid)));
    return true;
  } finally {
    closeSync(file);
  }
}
