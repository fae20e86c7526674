/** Each block takes disk space for ever. Clients cope with Ethereum's twelve seconds between blocks. */
export const IDLE_BLOCK_SECONDS = 10;
/** How long blocks come every second after a transaction. Its sender may be waiting for the block after it. */
export const BUSY_SECONDS = 3;
/** While the chain is ahead, it lets the clock catch up by this share of each second. */
const SLEW = 0.1;
/** Slewing makes leases last longer, and Kubernetes ends their pods a day after their time limit. */
const MAX_SLEWED_LEAD_MS = 86_400_000;

/** Returns the timestamp of the block that is due at `now`, if any. Billing counts these seconds, so there is at most one block a second. */
export const nextBlockTime = (now: number, headTime: number, isBusy: boolean): number | undefined =>
  now >= headTime + (isBusy ? 1 : IDLE_BLOCK_SECONDS) ? now : undefined;

/** The readings of this machine's two clocks, in milliseconds. */
export interface ClockReading {
  readonly wall: number;
  readonly monotonic: number;
}

export const readClocks = (): ClockReading => ({ wall: Date.now(), monotonic: performance.now() });

/**
 * A chain's time is that of the wall clock, but it can neither go back nor stand still. After the clock was set back, it
 * runs on by the monotonic clock, a little slower, until the two agree again.
 */
export class ChainClock {
  #timeMs: number;
  #monotonic: number;

  constructor(headTime: number, { monotonic }: ClockReading) {
    this.#timeMs = headTime * 1_000;
    this.#monotonic = monotonic;
  }

  /** Returns Unix seconds. */
  read({ wall, monotonic }: ClockReading): number {
    const rate = this.#timeMs - wall > MAX_SLEWED_LEAD_MS ? 1 : 1 - SLEW;
    this.#timeMs = Math.max(wall, this.#timeMs + rate * (monotonic - this.#monotonic));
    this.#monotonic = monotonic;
    return Math.floor(this.#timeMs / 1_000);
  }
}
