import type { Hex } from "viem";
import { Alarm } from "../../base/clock.ts";
import type { Account } from "../account.ts";
import { POLL_INTERVAL_MS } from "../waiting.ts";

/** How many records are reread in each poll, besides those that the store has reported. */
const RECORDS_PER_POLL = 25;

interface Watched {
  /** Returns the ids of all records of interest. The watch ends when there are none. */
  ids(): readonly Hex[];
  /** Rereads a record that may have changed. It must not throw. */
  look(id: Hex): Promise<void>;
}

/** One loop that notices what other processes do to any number of records, at a cost that does not grow with that number. */
export class RecordWatch {
  readonly #host: Account["host"];
  readonly #watched: Watched;
  readonly #alarm: Alarm;
  readonly #changed = new Set<Hex>();
  #over: AbortController | undefined;

  constructor(host: Account["host"], watched: Watched) {
    this.#host = host;
    this.#watched = watched;
    this.#alarm = new Alarm(host.clock);
  }

  start(): void {
    if (this.#over !== undefined) return;
    this.#over = new AbortController();
    this.#loop(this.#over.signal).catch(() => undefined); // only `stop` ends the loop
  }

  stop(): void {
    this.#over?.abort(null);
    this.#over = undefined;
  }

  /** Has a record reread at once. */
  readonly report = (id: Hex): void => {
    this.#changed.add(id);
    this.#alarm.ring();
  };

  async #loop(signal: AbortSignal): Promise<void> {
    const { store, clock } = this.#host;
    store.watch?.(this.report, signal);
    let round: Hex[] = [];
    for (let pollAt = clock.now() + POLL_INTERVAL_MS; ;) {
      await this.#alarm.sleep(Math.min(POLL_INTERVAL_MS, Math.max(0, pollAt - clock.now())), signal);
      if (Math.abs(pollAt - POLL_INTERVAL_MS - clock.now()) >= POLL_INTERVAL_MS) {
        pollAt = clock.now() + POLL_INTERVAL_MS;
        if (round.length === 0) round = this.#watched.ids().toReversed();
        for (const id of round.splice(-RECORDS_PER_POLL).reverse()) this.#changed.add(id);
      }
      const due = [...this.#changed];
      this.#changed.clear();
      for (const id of due) if (!signal.aborted) await this.#watched.look(id);
    }
  }
}
