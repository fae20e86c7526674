import { hash } from "node:crypto";
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { acquireLock, lockHolder, type ProcessIdentity } from "@dekuper/protocol/host";
import type { LockHolder, Locks, ReleaseLock } from "../../run/host.ts";
import type { RunRecord } from "../../run/record.ts";
import { diskErrorOfRecord } from "../record-file.ts";
import { RunClaims } from "./run-claims.ts";

/** The SDK's locks on this machine: by name for orders and files, and a claim for each run's supervisor. */
export class FileLocks implements Locks {
  readonly #folder: string;
  readonly #logFile: string | undefined;
  readonly #claims: RunClaims;

  /** `logFile` is the log of this process, if it runs in the background. */
  constructor(folder: string, logFile?: string) {
    this.#folder = folder;
    this.#logFile = logFile;
    this.#claims = new RunClaims(claimsFolder(folder), logFile);
  }

  async take(name: string, { signal, onHeld }: Parameters<Locks["take"]>[1] = {}): Promise<ReleaseLock> {
    const path = this.#pathOf(name);
    try {
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      const options = { waitMs: Infinity, signal, onWait: onHeld, logFile: this.#logFile };
      return (await acquireLock(path, options)).release;
    } catch (error) {
      throw diskErrorOfRecord(error, path);
    }
  }

  async holderOf(name: string): Promise<LockHolder | undefined> {
    return publicHolderOf(lockHolder(this.#pathOf(name)));
  }

  supervise({ id }: RunRecord): Promise<ReleaseLock | undefined> {
    return this.#claims.claim(id).catch((error: unknown) => {
      throw diskErrorOfRecord(error, join(claimsFolder(this.#folder), id));
    });
  }

  async supervisorOf({ id }: RunRecord): Promise<LockHolder | undefined> {
    return publicHolderOf(this.#claims.holderOf(id));
  }

  #pathOf(name: string): string {
    return join(this.#folder, "ordering", hash("sha256", name).slice(0, 32));
  }
}

const claimsFolder = (folder: string): string => join(folder, "supervisors", "claims");

const publicHolderOf = (holder: LockHolder | undefined): LockHolder | undefined =>
  holder && { pid: holder.pid, logFile: holder.logFile };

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
  const holders = new RunClaims(claimsFolder(folder)).holders().filter(({ logFile }) => logFile);
  return [...new Map(holders.map(({ logFile: _, ...identity }) => [identity.pid, identity])).values()];
}
