export const CALLS_PER_SECOND = 300;
export const BURST_CALLS = 3_000;
/** One client's requests that may be in progress, and how many of them geth works on. */
export const MAX_OPEN_REQUESTS = 128;
export const MAX_RUNNING_REQUESTS = 4;

/** One client's share of the chain: a token bucket for cheap calls, and a short queue for slow ones. */
export class Quota {
  /** The time at which the bucket is full again, in milliseconds. */
  #fullAt = 0;
  #open = 0;
  readonly #waiting: (() => void)[] = [];

  isUnused(now: number): boolean {
    return this.#open === 0 && this.#fullAt <= now;
  }

  /** Takes a token for each call, if there are enough. */
  take(calls: number, now: number): boolean {
    const fullAt = Math.max(now, this.#fullAt) + (1_000 * calls) / CALLS_PER_SECOND;
    if (Math.round(fullAt - now) > (1_000 * BURST_CALLS) / CALLS_PER_SECOND) return false;
    this.#fullAt = fullAt;
    return true;
  }

  /** Waits for a turn, which lasts until it is disposed. Returns undefined if the queue is full. */
  async enter(): Promise<Disposable | undefined> {
    if (this.#open >= MAX_OPEN_REQUESTS) return undefined;
    if (++this.#open > MAX_RUNNING_REQUESTS)
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    return {
      [Symbol.dispose]: () => {
        this.#open--;
        this.#waiting.shift()?.();
      },
    };
  }
}

/** The quotas of the clients that are active. */
export class Quotas {
  readonly #byAddress = new Map<string, Quota>();

  of(address: string, now: number): Quota {
    const known = this.#byAddress.get(address);
    if (known !== undefined) return known;
    for (const [other, quota] of this.#byAddress) if (quota.isUnused(now)) this.#byAddress.delete(other);
    const quota = new Quota();
    this.#byAddress.set(address, quota);
    return quota;
  }
}
