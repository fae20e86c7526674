/**
 * Decides how many chunks are in flight to or from a node. Too few leave a long line idle between round trips, and too
 * many make a slow one unresponsive. So the window is counted in bytes, grows for as long as that raises the throughput,
 * and shrinks when transfers take long. It never relies on a measured round trip, which a proxy would falsify.
 */

const MIB = 2 ** 20;
/** This many transfers may always run. */
export const PARALLEL_TRANSFERS = 4;
/** Fills 1 Gbit/s at 800 ms, or 8 Gbit/s at 100 ms. */
const MAX_WINDOW_BYTES = 96 * MIB;
/** Callers prepare at least this much beyond the window, so that it never waits for them. */
const MIN_LOOKAHEAD_BYTES = 32 * MIB;
/** After this long without a transfer, the line may be another one, so the window starts over. */
const IDLE_RESET_MS = 5_000;
/** The factors by which the window grows. Slow rounds take larger steps, because they can take fewer. */
const GROWTH = { least: 1.5, most: 4, perMs: 1 / 250 } as const;
/** How many rounds pass after a growth that did not pay, before the next try. */
const RESTING_ROUNDS = 4;

/** What a kind of connection can bear. */
export interface WindowLimits {
  readonly firstBytes: number;
  readonly mostTransfers: number;
  /** The window stays so small that a transfer takes no longer than this. */
  readonly patienceMs: number;
}

/** Each transfer has a TCP connection of its own. A node never evicts any of a host's first 128. */
export const OWN_CONNECTIONS: WindowLimits = { firstBytes: 8 * MIB, mostTransfers: 64, patienceMs: 20_000 };
/** Transfers share the libp2p connection with logs and stops, which wait behind them. A node holds 32 chunks in memory. */
export const SHARED_CONNECTION: WindowLimits = { firstBytes: 0, mostTransfers: 24, patienceMs: 4_000 };

/** Returns how much of a window a chunk takes. A tiny one needs a connection too. */
export const weightOf = (bytes: number): number => Math.max(bytes, MIB);

interface Transfer {
  readonly weight: number;
  start(): void;
}

/** A period in which the window's size is constant, and a whole window's worth arrives. */
interface Round {
  readonly began: number;
  /** The transfers that were in flight at its start. It lasts until they have ended, because new connections start slowly. */
  readonly earlier: Set<Transfer>;
  count: number;
  weight: number;
  bytes: number;
  /** The sum of the durations of the transfers that ended in it. */
  totalMs: number;
  /** The number of transfers in flight, summed over its milliseconds until `countedAt`. */
  busyMs: number;
  countedAt: number;
  peak: number;
  wasFull: boolean;
}

/** The state before the window's last growth. The first round after it lets new connections reach their speed. */
interface Trial {
  readonly size: number;
  readonly rate: number;
  isSettled: boolean;
}

export class TransferWindow {
  readonly #now: () => number;
  readonly #active = new Set<Transfer>();
  readonly #waiting = new Set<Transfer>();
  #limits: WindowLimits;
  #size = 0;
  #inFlight = 0;
  #round: Round;
  #trial: Trial | undefined;
  /** The rounds until the next growth. Undefined while every growth has paid. */
  #rest: number | undefined;
  #lastEnd = Number.NEGATIVE_INFINITY;

  constructor(limits = OWN_CONNECTIONS, now: () => number = () => performance.now()) {
    this.#limits = limits;
    this.#now = now;
    this.#round = this.#reset();
  }

  /** How many bytes a caller may hold for this window: those in flight, and those that are ready before or after. */
  get aheadBytes(): number {
    return this.#size + Math.max(this.#size, MIN_LOOKAHEAD_BYTES);
  }

  /** Starts over if transfers now take another kind of connection. */
  use(limits: WindowLimits): void {
    if (limits === this.#limits) return;
    this.#limits = limits;
    this.#round = this.#reset();
    this.#admit();
  }

  /**
   * Runs a transfer of about `bytes` once it fits, in the order of the calls. `work` reports how many bytes crossed the
   * line. `signal` only ends the wait.
   */
  async run<T>(
    bytes: number,
    work: (onMoved: (bytes: number) => void) => Promise<T>,
    signal?: AbortSignal,
  ): Promise<T> {
    if (this.#active.size === 0 && this.#now() - this.#lastEnd > IDLE_RESET_MS) this.#round = this.#reset();
    const transfer = await this.#enter(weightOf(bytes), signal);
    const began = this.#now();
    let moved = 0;
    try {
      return await work((total) => {
        moved = total;
      });
    } finally {
      this.#leave(transfer, moved, began);
    }
  }

  #enter(weight: number, signal: AbortSignal | undefined): Promise<Transfer> {
    signal?.throwIfAborted();
    return new Promise((resolve, reject) => {
      const giveUp = (): void => {
        this.#waiting.delete(transfer);
        reject(signal?.reason);
        this.#admit();
      };
      const start = (): void => {
        signal?.removeEventListener("abort", giveUp);
        resolve(transfer);
      };
      const transfer: Transfer = { weight, start };
      signal?.addEventListener("abort", giveUp, { once: true });
      this.#waiting.add(transfer);
      this.#admit();
    });
  }

  #admit(): void {
    for (const transfer of this.#waiting) {
      if (this.#active.size >= this.#limits.mostTransfers) return;
      if (this.#active.size >= PARALLEL_TRANSFERS && this.#inFlight + transfer.weight > this.#size) {
        this.#round.wasFull = true;
        return;
      }
      this.#countBusyTime();
      this.#waiting.delete(transfer);
      this.#active.add(transfer);
      this.#inFlight += transfer.weight;
      this.#round.peak = Math.max(this.#round.peak, this.#inFlight);
      transfer.start();
    }
  }

  #leave(transfer: Transfer, bytes: number, began: number): void {
    const round = this.#round;
    this.#lastEnd = this.#now();
    this.#countBusyTime();
    this.#active.delete(transfer);
    this.#inFlight -= transfer.weight;
    round.earlier.delete(transfer);
    round.count++;
    round.weight += transfer.weight;
    round.bytes += bytes;
    round.totalMs += this.#lastEnd - began;
    const isOver = round.earlier.size === 0 && round.weight >= round.peak;
    if (isOver) this.#resize(round);
    this.#admit();
    if (!isOver) return;
    this.#round = this.#newRound();
    this.#admit();
  }

  #countBusyTime(): void {
    const [round, now] = [this.#round, this.#now()];
    round.busyMs += this.#active.size * (now - round.countedAt);
    round.countedAt = now;
  }

  #resize(round: Round): void {
    // Little's law. Bytes per elapsed time would depend on how far the unfinished transfers happen to be.
    const concurrency = round.busyMs / Math.max(1, round.countedAt - round.began);
    const rate = (concurrency * round.bytes) / Math.max(1, round.totalMs);
    const meanMs = round.totalMs / round.count;
    const trial = this.#trial;
    if (meanMs > this.#limits.patienceMs) {
      this.#rests(Math.min(this.#size / 2, (this.#size * this.#limits.patienceMs) / meanMs));
    } else if (trial === undefined) {
      if (this.#rest) this.#rest--;
      else this.#grow(round, rate, meanMs);
    } else if (!trial.isSettled) {
      trial.isSettled = true;
    } else {
      const gain = rate / trial.rate;
      if (gain >= (1 + this.#size / trial.size) / 2) this.#grow(round, rate, meanMs);
      // Keep what the gain justifies. Without one, give back a little, so that noise cannot ratchet the window up.
      else this.#rests(Math.min(this.#size, trial.size * (gain >= 1.1 ? 1.2 * gain : 0.9)));
    }
  }

  #grow({ wasFull, peak }: Round, rate: number, meanMs: number): void {
    const { least, most, perMs } = GROWTH;
    const step = this.#rest === undefined ? Math.min(most, Math.max(least, meanMs * perMs)) : least;
    const size = Math.max(this.#size, peak);
    const next = Math.min(MAX_WINDOW_BYTES, size * Math.min(step, this.#limits.patienceMs / meanMs));
    const isWorthTrying = wasFull && rate > 0 && next > size;
    this.#trial = isWorthTrying ? { size, rate, isSettled: false } : undefined;
    if (isWorthTrying) this.#size = next;
  }

  #rests(size: number): void {
    this.#size = size;
    this.#trial = undefined;
    this.#rest = RESTING_ROUNDS;
  }

  #reset(): Round {
    this.#size = this.#limits.firstBytes;
    this.#trial = undefined;
    this.#rest = undefined;
    return this.#newRound();
  }

  #newRound(): Round {
    const totals = { count: 0, weight: 0, bytes: 0, totalMs: 0, busyMs: 0, peak: this.#inFlight };
    const began = this.#now();
    return { began, countedAt: began, wasFull: false, earlier: new Set(this.#active), ...totals };
  }
}
