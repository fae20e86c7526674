/**
 * The lock between the processes of one machine, on any system. A process writes its own claim file beside the lock's path, and
 * then looks for others. So the claim of a killed process never has to be taken over, and anybody can see who holds a lock.
 */

import { randomUUID } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { writeFileAtomically } from "./atomic-write.ts";
import { isAlive, ownIdentity, type ProcessIdentity } from "./processes.ts";

export interface LockHolder extends ProcessIdentity {
  /** The holder's log, if it runs in the background. */
  readonly logFile?: string | undefined;
}

export interface Lock {
  release(): void;
}

export interface LockOptions {
  /** How long to wait for another holder, in milliseconds. Default 0: fail at once. */
  readonly waitMs?: number | undefined;
  /** Called before each pause of the wait, which it can end by throwing. */
  readonly onWait?: ((holder: LockHolder, isFirst: boolean) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly logFile?: string | undefined;
}

export class LockHeldError extends Error {
  readonly code = "LOCK_HELD";
  readonly holder: LockHolder;

  constructor(path: string, holder: LockHolder) {
    super(`another process (pid ${holder.pid}) holds ${path}`);
    this.holder = holder;
  }
}

/** A claim's name is its lock's, and then this. */
const CLAIM = /-[0-9a-f-]{36}\.json$/;
/** The longest pause between two tries. Each pause is random, so that two processes do not collide again. */
const MAX_PAUSE_MS = 200;

/** Returns the living process that holds a lock. */
export const lockHolder = (path: string): LockHolder | undefined => otherHolderOf(path);

/** For each path, this process's callers that hold the lock or wait for it, in order. Only the first one tries. */
const queues = new Map<string, Set<Turn>>();

interface Turn {
  wake?: () => void;
}

/** Takes a lock. Callers in one process get it in the order of their calls. Throws `LockHeldError` once `waitMs` have passed. */
export async function acquireLock(path: string, options: LockOptions = {}): Promise<Lock> {
  const { waitMs = 0, onWait, signal, logFile } = options;
  const deadline = performance.now() + waitMs;
  const turn: Turn = {};
  const queue = (queues.get(path) ?? new Set()).add(turn);
  queues.set(path, queue);
  const first = (): Turn | undefined => queue.values().next().value;
  const leave = (): void => {
    if (queue.delete(turn) && queue.size === 0) queues.delete(path);
    first()?.wake?.();
  };
  try {
    for (let waits = 0; ;) {
      signal?.throwIfAborted();
      const isNext = first() === turn;
      const holder = isNext ? lockHolder(path) : ownIdentity();
      if (holder === undefined) {
        // After a collision both processes step back, so even a caller that does not wait must try again.
        const release = claim(path, logFile);
        if (release !== undefined) return { release: () => [release, leave].forEach((step) => void step()) };
      } else {
        if (performance.now() >= deadline) throw new LockHeldError(path, holder);
        onWait?.(holder, waits++ === 0);
      }
      await pause(turn, isNext ? Math.random() * Math.min(10 * (waits + 1), MAX_PAUSE_MS) : 1_000, signal);
    }
  } catch (error) {
    leave();
    throw error;
  }
}

function pause(turn: Turn, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", wake);
      resolve();
    };
    const timer = setTimeout(wake, ms);
    turn.wake = wake;
    signal?.addEventListener("abort", wake);
    if (signal?.aborted) wake();
  });
}

/** Returns what withdraws the claim, or undefined if another process has claimed the lock too. */
function claim(path: string, logFile: string | undefined): (() => void) | undefined {
  const own = `${path}-${randomUUID()}.json`;
  mkdirSync(dirname(path), { recursive: true });
  writeFileAtomically(own, JSON.stringify({ process: ownIdentity(), logFile }), {
    mode: 0o644,
    flush: false,
  });
  const release = (): void => rmSync(own, { force: true });
  if (otherHolderOf(path, basename(own)) === undefined) return release;
  release();
  return undefined;
}

function otherHolderOf(path: string, ownClaim?: string): LockHolder | undefined {
  const isRival = (name: string): boolean => name !== ownClaim && name.replace(CLAIM, "") === basename(path);
  return liveClaimsIn(dirname(path), isRival)[0];
}

/** Returns the claims of living processes, and deletes the others. */
function liveClaimsIn(folder: string, isWanted: (name: string) => boolean): LockHolder[] {
  const names = orNothing(() => readdirSync(folder)) ?? [];
  return names
    .filter((name) => CLAIM.test(name) && isWanted(name))
    .flatMap((name) => {
      const path = join(folder, name);
      const text = orNothing(() => readFileSync(path, "utf8"));
      if (text === undefined) return [];
      const { process: holder, logFile } = orNothing(() => JSON.parse(text)) ?? {};
      if (holder && isAlive(holder)) return [{ ...holder, logFile }];
      orNothing(() => rmSync(path));
      return [];
    });
}

/** A claim may vanish at any moment, be emptied by a power cut, or belong to another user. */
function orNothing<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
