/**
 * The React store behind a run's pages. The SDK reads the run; this turns its events into lines, curves and notices, limits how often pages
 * render, and caches small results in the browser, because providers delete theirs after some days.
 */

import type { Dekuper, RunOverview, SupervisorEvent } from "@dekuper/client";
import { changesOf, mainMetricName, type RunReader } from "@dekuper/client/internal/progress";
import { finalCheckpointOf, listingSink, type RunCopies } from "@dekuper/client/internal/results";
import {
  describeMove,
  endKindOf,
  judgeEnd,
  MAX_FOLLOWED_LOGS,
  needsSupervisor,
} from "@dekuper/client/internal/runs";
import { isDekuperError, type Message, MIN_PRIVATE_WORK_BYTES, type RunStatus } from "@dekuper/protocol";
import type { Hex } from "viem";
import { wordForApp } from "../../ui/describe-error.ts";
import { pause } from "../../ui/pause.ts";
import { legacyEndReasonOf } from "../storage/older-formats/run-stores.ts";
import { mayBeDeleted } from "./deletion.ts";
import { entryOf, metricsEntryOf, persistEntry, updateEntryInMemory } from "./entries.ts";
import { collectMetrics, withMissingMetrics } from "./figures.ts";
import { updateHistory } from "./history.ts";
import { LogBuffer } from "./log-buffer.ts";
import { showNotification } from "./notification.ts";
import { describeProgress } from "./order-progress.ts";
import { endHeadline } from "./run-headline.ts";
import { idOf } from "./run-states.ts";
import {
  type CachedResult,
  EMPTY_RUN_VIEW,
  endOf,
  endStatementStore,
  failedRank,
  historyStore,
  type RunView,
  resultStore,
} from "./run-view.ts";
import { orderKey, summaries } from "./summaries.ts";
import { cachedUsage, readUsage } from "./usage.ts";

/** The browser caches results up to this size, in bytes. */
const MAX_CACHED_RESULT_BYTES = 32 * 2 ** 20;
/** Minimum time between page renders, in milliseconds, because many workers may log at once. Charts update less often. */
const RENDER_INTERVAL_MS = 200;
const METRICS_INTERVAL_MS = 1_000;
const USAGE_POLL_INTERVAL_MS = 10_000;
const RETRY_DELAY_MS = 5_000;
/** The page derives these from the run's status, so that they last only as long as their cause. */
const NOTICES_SHOWN_ELSEWHERE = [
  "alert",
  "alert-cleared",
  "restarted",
  "gpu-unused",
  "gpu-throttled",
  "snapshot-overdue",
  "slow-copy",
];
/** Replaces the notices whose advice is about a script, which a recipe's user does not have. */
const RECIPE_NOTICES: Readonly<Record<string, string>> = {
  "began-again": "The training has begun again, although it had saved its progress.",
  "provider-disk-full": "The provider's disk is full, so it takes no copy of what the run saves.",
};
const ORDERING_PHASES = ["hiring", "moving", "replacing"];
const now = (): number => Math.floor(Date.now() / 1000);

/** The state that all run view stores in a browser tab share. */
export interface TabContext {
  readonly dekuper: Dekuper;
  readonly signal: AbortSignal;
  readonly newsListeners: ReadonlySet<(title: string) => void>;
  copiesOf(id: Hex): RunCopies;
  deleteCopies(id: Hex): void;
  onChange(): void;
}

/** Holds everything that the pages show about one run. Until the run is over, the data comes from its supervisor. */
export class RunViewStore {
  /** The run as it appeared in the latest listing. */
  run: RunOverview;
  view: RunView = EMPTY_RUN_VIEW;
  readonly listeners = new Set<() => void>();
  readonly #tab: TabContext;
  readonly #id: Hex;
  readonly #signal: AbortSignal;
  readonly #scheduled = new Set<string>();
  /** Workers whose logs are read because a page shows them. */
  readonly #read = new Set<number>();
  #files: ReadonlyMap<string, Uint8Array> = new Map();
  #isFollowing = false;
  /** Makes the browser ask before it leaves, while a provider is billed and still needs the task's key from this tab. */
  readonly #warnOnLeaving = (leaving: Event): void => leaving.preventDefault();

  constructor(tab: TabContext, run: RunOverview) {
    this.#tab = tab;
    this.run = run;
    this.#id = idOf(run);
    this.#signal = tab.signal;
  }

  get reader(): RunReader {
    return this.#tab.dekuper.read(this.run, this.#signal);
  }

  /** Starts following the run; repeated calls are harmless. After a failure it retries automatically, unless the run is over. */
  follow(): void {
    if (this.#isFollowing || this.#signal.aborted) return;
    this.#isFollowing = true;
    this.#follow().catch((error: unknown) => {
      this.#isFollowing = false;
      this.#update({ error });
      if (this.view.end === undefined) setTimeout(() => this.follow(), RETRY_DELAY_MS);
    });
  }

  /** Follows the log of a worker beyond the first `MAX_FOLLOWED_LOGS`, which are followed anyway. Safe to repeat. */
  readLog(rank: number): void {
    const { result } = this.view;
    if (rank < MAX_FOLLOWED_LOGS || result !== undefined || this.#read.has(rank)) return;
    this.#read.add(rank);
    this.reader
      .logs({ ranks: [rank], follow: true }, (event) => this.#take(event))
      .catch(() => this.#read.delete(rank));
  }

  warn(notice: Message): void {
    this.#update({ notice: wordForApp(notice) });
  }

  get #isRecipe(): boolean {
    return this.run.local?.launched?.spec.env.RECIPE !== undefined;
  }

  /** A run on a kept machine counts as active only once a tab supervises it. */
  #isLive(): boolean {
    return this.run.isActive || this.run.tasks.length === 0;
  }

  async #follow(): Promise<void> {
    const [result, history] = await Promise.all([resultStore.get(this.#id), historyStore.get(this.#id)]);
    this.#read.clear();
    this.view = {
      ...EMPTY_RUN_VIEW,
      log: new LogBuffer(),
      moments: history?.moments ?? [],
      usage: this.view.usage,
    };
    if (needsSupervisor(this.run)) await this.#supervise();
    const run = await this.reader.current();
    void this.#readUsage();
    if (result) {
      const ended = result.status.ended ?? legacyEndReasonOf(this.#id);
      this.#update({ end: judgeEnd(await this.reader.end({ ...result.status, ended }), result) });
      this.#show(result, (rank) => this.view.log.newest(rank) === "");
    } else if (run.leases.length > 0 && !this.run.isSuperseded && this.run.end?.error === undefined) {
      // A supervisor emits no events for a run that had already ended, so replay them.
      if (this.view.end === undefined) {
        const { output } = this.#tab.copiesOf(this.#id);
        this.#update({ log: new LogBuffer() });
        await this.#watch(this.reader.replay(output));
      }
      await this.#fetch();
    }
    const { log, status } = this.view;
    // Keep the copies only if the provider delivered no result, because then they are the only ones.
    if (status?.result !== undefined) this.#tab.deleteCopies(this.#id);
    // Providers delete the files before the log, so fill in missing metrics from the cache.
    const kept = await summaries.get(this.#id);
    const figures = withMissingMetrics(await collectMetrics(this.#files, log), kept?.figures ?? new Map());
    this.#update({ figures, isSettled: true });
    if (this.view.end?.kind === "silent") this.#awaitLateResult().catch(() => undefined); // it ends with the tab
    if (status === undefined) return;
    const lastLine = log.newest(failedRank(status));
    await summaries.put(this.#id, { figures, lastLine });
    await persistEntry(this.#id, { ...metricsEntryOf(figures), lastLine });
  }

  /** Follows the run again once a provider that was silent at its end has a result after all. */
  async #awaitLateResult(): Promise<void> {
    while (this.view.end?.kind === "silent") {
      await pause(RETRY_DELAY_MS, this.#signal);
      // Only a lease that the chain shows as completed has a result.
      if (this.run.state !== "completed" || this.run.isSuperseded || this.listeners.size === 0) continue;
      const status = await this.reader.status().catch(() => undefined);
      if (status?.result === undefined) continue;
      this.#isFollowing = false;
      return this.follow();
    }
  }

  /** Makes this tab the run's supervisor, or an observer while the run has another supervisor. */
  async #supervise(): Promise<void> {
    const { dekuper, signal, newsListeners } = this.#tab;
    const [{ name, local }, isLive] = [this.run, this.#isLive()];
    const handle = await dekuper.attach(this.run, { by: "app", signal });
    if (local?.isOrdering && local.control === "local") addEventListener("beforeunload", this.#warnOnLeaving);
    try {
      await this.#watch(handle.events());
    } finally {
      removeEventListener("beforeunload", this.#warnOnLeaving);
      await handle.release();
      this.#update({ phase: undefined });
    }
    const { end } = this.view;
    if (isLive && end) for (const listener of newsListeners) listener(`${name}: ${endHeadline(end).title}`);
  }

  async #watch(events: AsyncIterable<SupervisorEvent>): Promise<void> {
    const over = new AbortController();
    const signal = AbortSignal.any([this.#signal, over.signal]);
    const copies = this.#tab.copiesOf(this.#id);
    const { local } = this.run;
    copies.isWanted = this.#isLive() && local?.isOwn === true && local.control === "local";
    this.#files = copies.output.files;
    let isSampling = false;
    try {
      for await (const event of events) {
        await this.#take(event);
        // A run that only waits needs no timer. Sampling ends when the signal aborts.
        if (event.kind === "status" && !isSampling) this.#sample(signal).catch(() => undefined);
        isSampling ||= event.kind === "status";
        this.#update({ files: copies.output.listing(), canReplace: copies.fits });
        if (event.kind === "log" || event.kind === "output")
          this.#soon("figures", METRICS_INTERVAL_MS, () => signal.aborted || this.#readFigures());
      }
    } finally {
      over.abort();
    }
  }

  async #readFigures(): Promise<void> {
    const figures = await collectMetrics(this.#files, this.view.log);
    this.#update({ figures });
    updateEntryInMemory(this.#id, metricsEntryOf(figures));
  }

  async #take(event: SupervisorEvent): Promise<void> {
    this.#update(changesOf(this.view, event, now()));
    switch (event.kind) {
      case "log":
        return this.view.log.write(event.rank, event.bytes);
      case "gap":
        return this.view.log.gap(event.rank, event.bytes);
      case "status":
        return this.#remember(event.status);
      case "phase":
        if (!ORDERING_PHASES.includes(event.phase)) removeEventListener("beforeunload", this.#warnOnLeaving);
        this.#update({ doing: undefined, ...(event.phase === "waiting" && { isOrderSent: false }) });
        return this.#tab.onChange();
      case "progress": {
        const isOrderSent = ["ordering", "ordered", "started"].includes(event.progress.step);
        if (event.progress.step === "ordering") addEventListener("beforeunload", this.#warnOnLeaving);
        if (isOrderSent) this.#tab.onChange();
        return this.#update({ doing: describeProgress(event.progress), isOrderSent });
      }
      case "activity":
        return this.#update({ doing: this.view.phase === "waiting" ? undefined : event.detail });
      case "message":
        return event.isWarning ? this.warn(event.parts ?? event.words) : undefined;
      case "news":
        return showNotification(event.news);
      case "notice":
        if (event.condition !== undefined) return this.#tab.onChange(); // the page shows the record's conditions
        if (event.notice === "unreachable" || event.notice === "reachable") return;
        if (event.notice === "money-short")
          for (const listener of this.#tab.newsListeners) listener(`${this.run.name}: Low balance`);
        else if (!NOTICES_SHOWN_ELSEWHERE.includes(event.notice))
          this.warn((this.#isRecipe && RECIPE_NOTICES[event.notice]) || (event.parts ?? event.words));
        return;
      case "replaced": {
        const { provider, output, checkpoint } = event.run.leases[event.site] ?? {};
        this.#update({ notice: undefined });
        const left = event.run.former?.findLast(({ site }) => site === event.site);
        if (left?.site === 0) {
          // The log of a lost provider cannot be fetched later, so save its metrics.
          await this.#readFigures();
          await summaries.put(orderKey(left), { figures: this.view.figures, lastLine: "" });
          this.#update({ usage: undefined });
        }
        const from = (output ?? checkpoint) ? "the saved files" : "the beginning";
        return this.#remember(
          { attempt: 1, workers: [] },
          event.isMoved
            ? describeMove(event.run, event.site)
            : `A provider was lost. ${provider} resumes from ${from}.`,
        );
      }
      case "over":
        this.#update({ notice: undefined, end: await this.reader.end(event.status, event.words) });
        // The listing may still have the end from before a late result.
        if (this.run.end?.kind === "silent") this.#tab.onChange();
    }
  }

  /** Records losses and restarts, because a node reports only the current state. */
  async #remember(status: Pick<RunStatus, "attempt" | "workers">, words?: string): Promise<void> {
    const { figures } = this.view;
    const at = { time: now(), step: figures.get(mainMetricName(figures) ?? "")?.at(-1)?.step };
    const before = await historyStore.get(this.#id);
    const next = updateHistory(before, status, at);
    const history =
      words === undefined || next.moments.at(-1)?.words === words
        ? next
        : { ...next, moments: [...next.moments, { ...at, words }] };
    if (JSON.stringify(history) !== JSON.stringify(before)) await historyStore.put(this.#id, history);
    this.#update({ moments: history.moments });
  }

  async #sample(signal: AbortSignal): Promise<never> {
    for (;;) {
      const isRunning = this.view.status?.phase === "running";
      if (isRunning) await this.#readUsage();
      await pause(isRunning ? USAGE_POLL_INTERVAL_MS : METRICS_INTERVAL_MS, signal);
    }
  }

  async #readUsage(): Promise<void> {
    const [lease] = (await this.reader.current()).leases;
    if (lease === undefined) return;
    if (this.view.usage === undefined) this.#update({ usage: await cachedUsage(this.#id, lease) });
    // If a later run has reused the machine, the provider reports the usage of that run.
    if (!this.run.isSuperseded) this.#update({ usage: await readUsage(this.reader.access, this.#id, lease) });
    const gpu = this.view.usage?.gpu?.name;
    if (gpu !== undefined && gpu !== (await entryOf(this.#id)).gpu) await persistEntry(this.#id, { gpu });
  }

  /** Verifies the result against its providers' signatures and lists its files. A small result is cached. */
  async #fetch(): Promise<void> {
    const { status, sites = [status], silentSince } = this.view;
    if (status === undefined || (status.result === undefined && silentSince !== undefined)) return;
    const run = await this.reader.current();
    // Another client's kept machine may deliver a different result. On our own, the next run deletes the result anyway.
    const isKept =
      (status.keepsUntil === undefined || run.spec !== undefined) &&
      (status.result?.deliveryBytes ?? Number.POSITIVE_INFINITY) <= MAX_CACHED_RESULT_BYTES;
    const sink = { ...listingSink(() => isKept), takesReceipt: true };
    const delivered = await this.reader.preview(status, sink).catch((error: unknown) => {
      if (!isDekuperError(error, "BLOB_NOT_FOUND") || !mayBeDeleted(sites, now())) throw error;
      return void this.#update({ isDeleted: true });
    });
    if (delivered === undefined) return;
    const end = status.result && judgeEnd(this.view.end ?? endOf(status), delivered);
    if (end?.kind === "incomplete") {
      this.#update({ end });
      await persistEntry(this.#id, { end });
    }
    const { skipped, unnamed, privateFiles, receiptProblem, incidents = [] } = delivered;
    this.#files = sink.files;
    this.#update({ files: sink.listing(), leftOut: { skipped, unnamed, privateFiles } });
    this.#update({ isSignatureChecked: status.result !== undefined, receiptProblem, incidents });
    if (status.result)
      await endStatementStore.put(this.#id, { ...status.result.statement, ended: status.ended });
    // A result whose model lies among the private files counts as delivered only once the user has downloaded it.
    if ((privateFiles?.bytes ?? 0) >= MIN_PRIVATE_WORK_BYTES) return;
    if (!isKept || sink.files.size < sink.listing().length) return;
    const result = {
      files: new Map(sink.files),
      logs: status.workers.map((_, rank) => sink.logBytes(rank)),
      skipped,
      lost: delivered.lost,
      missing: delivered.missing,
      unnamed,
      privateFiles,
      incidents,
      receipt: sink.receiptBytes?.(),
      receiptProblem,
      status,
      sites: this.view.sites,
    };
    await resultStore.put(this.#id, result);
    void navigator.storage?.persist?.().catch(() => undefined); // otherwise the browser may evict the cache at any time
    // The next run on a kept machine would delete the final checkpoint of a success, which the cache lacks.
    const lacksCheckpoint =
      endKindOf(status) === "succeeded" && sites.some((site) => finalCheckpointOf(site));
    if (!lacksCheckpoint) await this.reader.markDelivered();
    this.#show(result, (rank) => this.view.log.newest(rank) === "");
  }

  #show(result: CachedResult, lacksLog: (rank: number) => boolean): void {
    for (const [rank, bytes] of result.logs.entries()) if (lacksLog(rank)) this.view.log.write(rank, bytes);
    this.#files = result.files;
    const files = [...result.files].map(([path, { length }]) => ({ path, size: length }));
    this.#update({ result, status: result.status, sites: result.sites, files, leftOut: result });
    const { receiptProblem, incidents = [] } = result;
    this.#update({ isSignatureChecked: true, receiptProblem, incidents });
  }

  #update(change: Partial<RunView>): void {
    this.view = { ...this.view, ...change };
    this.#soon("tell", RENDER_INTERVAL_MS, () => {
      for (const listener of this.listeners) listener();
    });
  }

  /** Runs `work` after a delay. Further calls with the same `what` are ignored until then. */
  #soon(what: string, ms: number, work: () => unknown): void {
    if (this.#scheduled.has(what)) return;
    this.#scheduled.add(what);
    setTimeout(() => {
      this.#scheduled.delete(what);
      work();
    }, ms);
  }
}
