import { hash, randomUUID } from "node:crypto";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Alarm, systemClock } from "../../base/clock.ts";
import { backoff } from "../../base/polling.ts";
import { encodeRecord, type RecordFormat } from "../../model/record-format.ts";
import type { LockHolder, Locks, ReleaseLock } from "../../run/host.ts";
import type { RunRecord } from "../../run/record.ts";
import { identify, isAlive, type ProcessIdentity } from "../processes.ts";
import { replaceFile, tryReadRecord } from "../record-file.ts";

interface Claim {
  readonly process?: ProcessIdentity | undefined;
  readonly logFile?: string | undefined;
}

const CLAIM_FORMAT: RecordFormat<Claim> = {
  name: "claim of a lock",
  version: 1,
  fields: { process: "object?", logFile: "string?" },
};

/** Maximum delay before each retry, in milliseconds. The actual delay is random, so that two processes do not collide again. */
const maxRetryDelayMs = backoff(10, 400);

/** For each lock path, the callers in this process that hold the lock or wait for it, in order. */
const queues = new Map<string, Alarm[]>();
let currentProcess: ProcessIdentity | undefined;

/**
 * Locks shared by the processes of one machine. Each process writes its own claim file and then checks for others, so the
 * stale claim of a killed process never has to be taken over.
 */
export class FileLocks implements Locks {
  readonly #folder: string;
  readonly #logFile: string | undefined;

  /** `logFile` is the log of this process, if it runs in the background. */
  constructor(folder: string, logFile?: string) {
    this.#folder = folder;
    this.#logFile = logFile;
  }

  async take(name: string, { signal, onHeld }: Parameters<Locks["take"]>[1] = {}): Promise<ReleaseLock> {
    const lock = this.#lockOf("ordering", name);
    const turn = new Alarm(systemClock);
    const queue = queues.get(join(...lock)) ?? [];
    queues.set(join(...lock), queue);
    queue.push(turn);
    const leave = (): void => {
      if (queue.includes(turn)) queue.splice(queue.indexOf(turn), 1);
      if (queue.length === 0 && queues.get(join(...lock)) === queue) queues.delete(join(...lock));
      queue[0]?.ring();
    };
    try {
      for (let tries = 1; ; tries++) {
        const taken = queue[0] === turn ? this.#claim(lock) : { process: currentProcess };
        if (typeof taken === "function") return () => [taken, leave].forEach((release) => void release());
        onHeld?.({ pid: taken.process?.pid });
        await turn.sleep(queue[0] === turn ? Math.random() * maxRetryDelayMs(tries) : 1_000, signal);
      }
    } catch (error) {
      leave();
      throw error;
    }
  }

  async holderOf(name: string): Promise<LockHolder | undefined> {
    return holderOf(liveClaimsOf(this.#lockOf("ordering", name))[0]);
  }

  async supervise(record: RunRecord): Promise<ReleaseLock | undefined> {
    const lock = this.#lockOf("supervisors", record.id);
    // Watchers call this in a loop, so they look before they write a claim.
    const taken = liveClaimsOf(lock)[0] ?? this.#claim(lock);
    return typeof taken === "function" ? taken : undefined;
  }

  async supervisorOf(record: RunRecord): Promise<LockHolder | undefined> {
    return holderOf(liveClaimsOf(this.#lockOf("supervisors", record.id))[0]);
  }

  #lockOf(kind: string, name: string): Lock {
    return [join(this.#folder, kind), hash("sha256", name).slice(0, 32)];
  }

  /** Tries to take a lock. Returns a function that releases it, or else the competing claim. */
  #claim(lock: Lock): ReleaseLock | Claim {
    const [folder, prefix] = lock;
    const own = `${prefix}-${randomUUID()}.json`;
    const path = join(folder, own);
    currentProcess ??= identify(process.pid);
    replaceFile(
      path,
      encodeRecord(CLAIM_FORMAT, { process: currentProcess, logFile: this.#logFile }).text,
      false,
    );
    const release = (): void => rmSync(path, { force: true });
    const [other] = liveClaimsOf(lock, own);
    if (other !== undefined) release();
    return other ?? release;
  }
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

type Lock = readonly [folder: string, prefix: string];

const holderOf = ({ process: own, logFile }: Claim = {}): LockHolder | undefined =>
  own && { pid: own.pid, logFile };

function listJsonFiles(folder: string): string[] {
  try {
    return readdirSync(folder).filter((name) => name.endsWith(".json"));
  } catch {
    return [];
  }
}

/** Returns the claims of live processes, and deletes the others. */
function liveClaimsOf([folder, prefix]: Lock, except?: string): Claim[] {
  return listJsonFiles(folder)
    .filter((name) => name.startsWith(prefix) && name !== except)
    .flatMap((name) => {
      const claim = tryReadRecord(CLAIM_FORMAT, join(folder, name));
      if (
        claim?.process !== undefined &&
        ((claim.process.startedAt === currentProcess?.startedAt &&
          claim.process.pid === currentProcess.pid) ||
          isAlive(claim.process))
      )
        return claim;
      rmSync(join(folder, name), { force: true });
      return [];
    });
}

/** Returns the background processes that supervise the runs of one deployment: see `runsFolder`. */
export function backgroundSupervisorsIn(folder: string): ProcessIdentity[] {
  const all = liveClaimsOf([join(folder, "supervisors"), ""]).flatMap(({ process: own, logFile }) =>
    own && logFile ? [[own.pid, own] as const] : [],
  );
  return [...new Map(all).values()];
}
