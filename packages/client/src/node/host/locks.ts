import { hash, randomUUID } from "node:crypto";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Hex } from "viem";
import { Alarm, systemClock } from "../../base/clock.ts";
import { backoff } from "../../base/polling.ts";
import { encodeRecord, type RecordFormat } from "../../model/record-format.ts";
import type { LockHolder, Locks, ReleaseLock } from "../../run/host.ts";
import { type RunRecord, runOf } from "../../run/record.ts";
import { identify, isAlive, type ProcessIdentity } from "../processes.ts";
import { replaceFile, tryReadRecord } from "../record-file.ts";
import { LegacyRecords, type SupervisorProcess } from "./former-records.ts";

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
 * stale claim of a killed process never has to be taken over. Earlier releases lock run names and orders in the same way.
 */
export class FileLocks implements Locks {
  readonly #folder: string;
  readonly #former: LegacyRecords;
  readonly #logFile: string | undefined;

  /** `logFile` is the log of this process, if it runs in the background. */
  constructor(folder: string, former: LegacyRecords, logFile?: string) {
    this.#folder = folder;
    this.#former = former;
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
    if (this.followerOf(record).follower !== undefined) return undefined;
    const taken = this.#claim(this.#lockOf("supervisors", record.id));
    return typeof taken === "function" ? taken : undefined;
  }

  async supervisorOf(record: RunRecord): Promise<LockHolder | undefined> {
    const { follower, logFile } = this.followerOf(record);
    return holderOf({ process: follower, logFile });
  }

  /** Returns the process that supervises a run. `isShared` means that it is from an earlier release and has no claim file. */
  followerOf(record: RunRecord): SupervisorProcess & { readonly isShared: boolean } {
    const [claim] = liveClaimsOf(this.#lockOf("supervisors", record.id));
    if (claim !== undefined) return { follower: claim.process, logFile: claim.logFile, isShared: false };
    const taskId = record.terms === undefined ? runOf(record)?.taskId : undefined;
    const { follower, logFile } = taskId === undefined ? {} : this.#former.followerOf(taskId);
    const isShared = follower !== undefined && follower.pid !== process.pid && isAlive(follower);
    return isShared ? { follower, logFile, isShared } : { isShared };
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
  const release = await new FileLocks(folder, new LegacyRecords(folder)).take(name, { signal });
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
  const former = new LegacyRecords(folder);
  const followers = listJsonFiles(join(folder, "kept")).map((name) =>
    former.followerOf(name.slice(0, -5) as Hex),
  );
  const claims = liveClaimsOf([join(folder, "supervisors"), ""]).map(({ process: follower, logFile }) => ({
    follower,
    logFile,
  }));
  const all = [...claims, ...followers].flatMap(({ follower, logFile }) =>
    follower && logFile ? [[follower.pid, follower] as const] : [],
  );
  return [...new Map(all).values()];
}
