import {
  FOLLOWED_LOGS,
  fetchRun,
  type Links,
  type Market,
  memorySink,
  placeOf,
  type RunRef,
  type RunStore,
  type SpendingKey,
  watchRun,
} from "@dekuper/client";
import type { RunStatus } from "@dekuper/protocol";
import { formatBytes } from "@dekuper/protocol";
import type { Hex } from "viem";
import { keepEndReason } from "./end-reasons.ts";
import { figuresIn, figuresSink } from "./figures.ts";
import { withStatus } from "./history.ts";
import { LogBook } from "./log-book.ts";
import { endings, histories, type RunView, results, UNKNOWN } from "./run-view.ts";
import { changeOf, viewOf } from "./view-changes.ts";

/** Results up to this size are fetched without a click, bytes. */
export const SMALL_RESULT = 32 * 1024 * 1024;
/** Minimum time between updates of a page, in milliseconds, because many workers may write at the same time. */
const TELL_MS = 200;

interface Client {
  readonly market: Market;
  readonly links: Links;
  readonly key: SpendingKey;
  readonly store: RunStore;
}

interface Watch {
  view: RunView;
  book: LogBook;
  readonly listeners: Set<() => void>;
  /** True if a notification of the listeners is scheduled. */
  isTelling: boolean;
  isFollowing: boolean;
  /** Workers whose logs are read because the page shows them. */
  readonly read: Set<number>;
}

/** Follows runs for as long as the app is open, whichever page is shown: the pages read what it knows. */
export class RunWatches {
  readonly #from: Client;
  readonly #watches = new Map<Hex, Watch>();
  readonly #stopped = new AbortController();

  constructor(from: Client) {
    this.#from = from;
  }

  view(taskId: Hex): RunView {
    return this.#watches.get(taskId)?.view ?? UNKNOWN;
  }

  subscribe(taskId: Hex, listener: () => void): () => void {
    const { listeners } = this.#watch(taskId);
    listeners.add(listener);
    return () => listeners.delete(listener);
  }

  /** Follows a run from now on. Safe to repeat: one that failed begins again. */
  follow(taskId: Hex): void {
    const watch = this.#watch(taskId);
    if (watch.isFollowing) return;
    watch.isFollowing = true;
    this.#update(taskId, { error: undefined });
    this.#run(taskId, watch).catch((error: unknown) => {
      watch.isFollowing = false;
      if (!this.#stopped.signal.aborted) this.#update(taskId, { error });
    });
  }

  /** Follows the log of a worker beyond the first `FOLLOWED_LOGS`, which are followed anyway. Safe to repeat. */
  readLog(taskId: Hex, rank: number): void {
    const watch = this.#watch(taskId);
    if (rank < FOLLOWED_LOGS || watch.view.result !== undefined || watch.read.has(rank)) return;
    watch.read.add(rank);
    this.#readLog(taskId, rank, watch.book).catch(() => watch.read.delete(rank));
  }

  /** Fetches and checks a run's files, and keeps them. */
  async fetch(taskId: Hex): Promise<void> {
    const { market, links, key } = this.#from;
    const { status } = this.view(taskId);
    if (status === undefined) return; // the node has not reported a status yet
    const sink = memorySink();
    this.#update(taskId, { fetching: "Asking for the files", error: undefined });
    try {
      const { statement, skipped, unnamed } = await fetchRun({
        market,
        links,
        key,
        run: await this.#find(taskId),
        sink,
        onProgress: (done, total) =>
          this.#update(taskId, { fetching: `${formatBytes(done)} of ${formatBytes(total)}` }),
        signal: this.#stopped.signal,
      });
      const logs = status.workers.map((_, rank) => sink.logBytes(rank));
      const result = { files: new Map(sink.files), logs, skipped, unnamed, status };
      const { book, read } = this.#watch(taskId);
      for (const [rank, bytes] of logs.entries())
        if (rank >= FOLLOWED_LOGS && !read.has(rank)) book.write(rank, bytes);
      await endings.put(taskId, statement);
      await results.put(taskId, result);
      this.#update(taskId, { result, logs: book.logs(), figures: figuresIn(result.files) });
    } finally {
      this.#update(taskId, { fetching: undefined });
    }
  }

  stop(): void {
    this.#stopped.abort();
  }

  async #run(taskId: Hex, watch: Watch): Promise<void> {
    const { market, links, key } = this.#from;
    const { signal } = this.#stopped;
    const [result, history] = await Promise.all([results.get(taskId), histories.get(taskId)]);
    this.#update(taskId, { moments: history?.moments ?? [] });
    if (result !== undefined) return this.#update(taskId, viewOf(result));
    const run = await this.#find(taskId);
    watch.book = new LogBook();
    const output = figuresSink();
    for await (const event of watchRun({ market, links, key, run, output, signal })) {
      if (event.kind === "status" || event.kind === "over") keepEndReason(taskId, event.status?.ended);
      if (event.kind === "status") await this.#remember(taskId, event.status);
      if (event.kind === "output") this.#update(taskId, { figures: figuresIn(output.files) });
      else this.#update(taskId, changeOf(event, watch.book));
    }
    const ended = this.view(taskId).status?.result;
    if (ended === undefined) return;
    if (ended.deliveryBytes <= SMALL_RESULT) return this.fetch(taskId);
    await endings.put(taskId, ended.statement);
    // For a large result, fetch only the metrics. Ignore errors, because the page works without them.
    await fetchRun({ market, links, key, run, sink: output, signal }).catch(() => undefined);
    this.#update(taskId, { figures: figuresIn(output.files) });
  }

  /** Records losses of workers and restarts, because the node reports only the current state. */
  async #remember(taskId: Hex, status: RunStatus): Promise<void> {
    const before = await histories.get(taskId);
    const history = withStatus(before, status, Math.floor(Date.now() / 1000));
    if (JSON.stringify(history) === JSON.stringify(before)) return;
    await histories.put(taskId, history);
    this.#update(taskId, { moments: history.moments });
  }

  async #readLog(taskId: Hex, rank: number, book: LogBook): Promise<void> {
    const workers = this.view(taskId).status?.workers.length ?? 1;
    const { node, ...worker } = placeOf(await this.#find(taskId), rank, workers);
    const request = { ...worker, offset: 0, follow: true };
    for await (const { bytes } of this.#from.links.logs(node, request, this.#stopped.signal)) {
      book.write(rank, bytes);
      this.#update(taskId, { logs: book.logs() });
    }
  }

  async #find(taskId: Hex): Promise<RunRef> {
    const { store, market } = this.#from;
    return (await store.load(taskId)) ?? (await market.run(taskId));
  }

  #watch(taskId: Hex): Watch {
    const known = this.#watches.get(taskId);
    if (known !== undefined) return known;
    const watch: Watch = {
      view: UNKNOWN,
      book: new LogBook(),
      listeners: new Set(),
      isTelling: false,
      isFollowing: false,
      read: new Set(),
    };
    this.#watches.set(taskId, watch);
    return watch;
  }

  #update(taskId: Hex, change: Partial<RunView>): void {
    const watch = this.#watch(taskId);
    watch.view = { ...watch.view, ...change };
    if (watch.isTelling) return;
    watch.isTelling = true;
    setTimeout(() => {
      watch.isTelling = false;
      for (const listener of watch.listeners) listener();
    }, TELL_MS);
  }
}
