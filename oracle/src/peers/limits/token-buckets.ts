/** A rate limiter with one token bucket per owner. Beyond `maxOwners`, it drops the least recently used bucket. */
export class TokenBuckets {
  private readonly buckets = new Map<string, { tokens: number; at: number }>();
  private readonly burst: number;
  private readonly perSecond: number;
  private readonly now: () => number;
  private readonly maxOwners: number;

  /** `now` returns the current time, in milliseconds. */
  constructor(options: { burst: number; perSecond: number; now?: () => number; maxOwners?: number }) {
    this.burst = options.burst;
    this.perSecond = options.perSecond;
    this.now = options.now ?? (() => performance.now());
    this.maxOwners = options.maxOwners ?? 4096;
  }

  /**
   * Reserves tokens, and returns how many milliseconds to wait before using them. If the wait would exceed `mostMs`, it
   * reserves nothing and returns undefined.
   */
  take(owner: string, tokens = 1, mostMs = 0): number | undefined {
    const level = this.level(owner);
    const waitMs = level >= tokens ? 0 : ((tokens - level) / this.perSecond) * 1000;
    if (waitMs > mostMs) return undefined;
    this.buckets.delete(owner);
    this.buckets.set(owner, { tokens: level - tokens, at: this.now() });
    const [idlest] = this.buckets.keys();
    if (this.buckets.size > this.maxOwners && idlest !== undefined) this.buckets.delete(idlest);
    return waitMs;
  }

  /** Returns the tokens that an owner has now. */
  level(owner: string): number {
    const bucket = this.buckets.get(owner);
    if (bucket === undefined) return this.burst;
    const grown = (Math.max(0, this.now() - bucket.at) / 1000) * this.perSecond;
    return Math.min(this.burst, bucket.tokens + grown);
  }
}
