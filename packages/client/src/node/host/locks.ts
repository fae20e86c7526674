import { hash } from "node:crypto";
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  acquireLock,
  LockHeldError,
  lockHolder,
  lockHoldersIn,
  type ProcessIdentity,
} from "@dekuper/protocol/host";
import type { LockHolder, Locks, ReleaseLock } from "../../run/host.ts";
import type { RunRecord } from "../../run/record.ts";
import { diskErrorOfRecord } from "../record-file.ts";

/** The SDK's locks on this machine: by name for orders and files, and one for each run's supervisor. */
export class FileLocks implements Locks {
  readonly #folder: string;
  readonly #logFile: string | undefined;

  /** `logFile` is the log of this process, if it runs in the background. */
  constructor(folder: string, logFile?: string) {
    this.#folder = folder;
    this.#logFile = logFile;
  }

  take(name: string, { signal, onHeld }: Parameters<Locks["take"]>[1] = {}): Promise<ReleaseLock> {
    return this.#acquire(this.#pathOf("ordering", name), { waitMs: Infinity, signal, onWait: onHeld });
  }

  async holderOf(name: string): Promise<LockHolder | undefined> {
    return holderAt(this.#pathOf("ordering", name));
  }

  supervise(record: RunRecord): Promise<ReleaseLock | undefined> {
    return this.#acquire(this.#pathOf("supervisors", record.id)).catch((error: unknown) => {
      if (error instanceof LockHeldError) return undefined;
      throw error;
    });
  }

  async supervisorOf(record: RunRecord): Promise<LockHolder | undefined> {
    return holderAt(this.#pathOf("supervisors", record.id));
  }

  #pathOf(kind: string, name: string): string {
    return join(this.#folder, kind, hash("sha256", name).slice(0, 32));
  }

  async #acquire(path: string, options?: Parameters<typeof acquireLock>[1]): Promise<ReleaseLock> {
    try {
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      return (await acquireLock(path, { ...options, logFile: this.#logFile })).release;
    } catch (error) {
      throw diskErrorOfRecord(error, path);
    }
  }
}

function holderAt(path: string): LockHolder | undefined {
  const holder = lockHolder(path);
  return holder && { pid: holder.pid, logFile: holder.logFile };
}

/** Runs `work` while no other caller on this machine holds the lock of this name in `folder`. */
export async function withFileLock<Result>(
  folder: string,
  name: string,
  signal: AbortSignal | undefined,
  work: () => Result | Promise<Result>,
): Promise<Result> {
  const release = await new FileLocks(folder).take(name, { signal });
  try {
    return await work();
  } finally {
    release();
  }
}

/** Returns the background processes that supervise the runs of one deployment: see `runsFolder`. */
export function backgroundSupervisorsIn(folder: string): ProcessIdentity[] {
  const holders = lockHoldersIn(join(folder, "supervisors")).filter(({ logFile }) => logFile);
  return [...new Map(holders.map(({ logFile: _, ...identity }) => [identity.pid, identity])).values()];
}
