import { readdirSync } from "node:fs";
import { readOfProcess, stateOf } from "../../../protocol/src/node/host/index.ts";

const SAMPLE_EVERY_MS = 1_000;
/** A process that spins looks busy too, so even busy ones get only this multiple of the time. */
const BUSY_FACTOR = 15;

/**
 * A time limit for waiting on local processes that suits machines of any speed. It counts only the time in which all their
 * threads sleep. While one computes, or waits for a processor or the disk, the work is slow but not stuck.
 */
export class Patience {
  readonly #idleLimitMs: number;
  readonly #isBusy: () => boolean;
  readonly #now: () => number;
  #idleMs = 0;
  #since: number;
  #sampledAt: number;

  constructor(idleLimitMs: number, isBusy: () => boolean, now = () => performance.now()) {
    this.#idleLimitMs = idleLimitMs;
    this.#isBusy = isBusy;
    this.#now = now;
    this.#since = this.#sampledAt = now();
  }

  /** Starts the limit again, because a step is done. */
  renew(): void {
    this.#idleMs = 0;
    this.#since = this.#sampledAt = this.#now();
  }

  /** Call it regularly. */
  isOver(): boolean {
    const now = this.#now();
    if (now - this.#sampledAt >= SAMPLE_EVERY_MS) {
      if (!this.#isBusy()) this.#idleMs += now - this.#sampledAt;
      this.#sampledAt = now;
    }
    return this.#idleMs > this.#idleLimitMs || now - this.#since > BUSY_FACTOR * this.#idleLimitMs;
  }
}

/** Tells whether a thread of the process is runnable, or waits for the disk. */
export function isBusy(pid: number): boolean {
  return threadsOf(pid).some((thread) =>
    /^[RD]$/.test(stateOf(readOfProcess(pid, `task/${thread}/stat`)) ?? ""),
  );
}

function threadsOf(pid: number): string[] {
  try {
    return readdirSync(`/proc/${pid}/task`);
  } catch {
    return []; // It has ended.
  }
}

/** Returns the pause between two questions in a wait that began at `since`. On a slow machine, frequent ones hold up the work. */
export const pollMsSince = (since: number): number =>
  Math.min(1_000, Math.max(25, (performance.now() - since) / 200));
