/** Exponential backoff by key. Each further failure of a key doubles its delay, up to `maxMs`. */
export class Backoff {
  private readonly entries = new Map<string, { failures: number; until: number }>();
  private readonly baseMs: number;
  private readonly maxMs: number;

  constructor(baseMs: number, maxMs: number) {
    this.baseMs = baseMs;
    this.maxMs = maxMs;
  }

  /** Returns the time until which to wait, in Unix milliseconds, or undefined if a retry is allowed now. */
  waitingUntil(key: string, now: number): number | undefined {
    const entry = this.entries.get(key);
    return entry !== undefined && entry.until > now ? entry.until : undefined;
  }

  failed(key: string, now: number): number {
    const failures = (this.entries.get(key)?.failures ?? 0) + 1;
    const until = now + Math.min(this.maxMs, this.baseMs * 2 ** Math.min(failures - 1, 20));
    this.entries.set(key, { failures, until });
    return until;
  }

  succeeded(key: string): void {
    this.entries.delete(key);
  }

  /** Returns the number of keys that are still backing off. */
  waiting(now: number): number {
    let count = 0;
    for (const entry of this.entries.values()) if (entry.until > now) count++;
    return count;
  }

  /** Forgets old failures, so that the map stays small. */
  prune(now: number): void {
    for (const [key, entry] of this.entries) if (entry.until + this.maxMs < now) this.entries.delete(key);
  }
}
