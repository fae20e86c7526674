/**
 * Combines one `LeaseWatch` per site into a single stream of events for the whole run. It also handles what the sites
 * share: the local copies, the balance warning, and resending the task's key and node list after a provider changes.
 */

import { type KnownEndReason, mismatchedProtocolOf, type RunStatus } from "@dekuper/protocol";
import { Alarm } from "../../base/clock.ts";
import { describeEnd } from "../../model/end-messages.ts";
import { END_RULES } from "../../model/ends.ts";
import { isOwnRun, leaseAt, leaseKey, type NodeLeaseRef, type Run, withProgress } from "../../model/run.ts";
import { isDistrust } from "../../model/trust.ts";
import { mergeSiteStatuses } from "../../model/whole-status.ts";
import { offerTaskKey } from "../order/hand-over.ts";
import { AlertNotices } from "./alert-notices.ts";
import { BalanceWatch } from "./balance-watch.ts";
import { RunCopier } from "./copies.ts";
import { isStatusUnknown, wasPolled } from "./lease-health.ts";
import { LeaseWatch, type RunWatchContext } from "./lease-watch.ts";
import type { ObservedSite } from "./plan-sites.ts";
import { isWaitingForOtherSite } from "./standstill.ts";
import type { Notice, RunEvent, RunWatchOptions } from "./watch-options.ts";

/** How long another site's report of its connections is trusted. */
const MAX_STATUS_AGE_MS = 20_000;

/** Watches all sites of a run and copies what they save. It never places orders: the caller does, guided by `planSites`. */
export class RunWatch implements RunWatchContext {
  readonly warned: Set<Notice> = new Set();
  readonly options: RunWatchOptions;
  readonly copies: RunCopier;
  readonly signal: AbortSignal;
  run: RunWatchOptions["run"];
  readonly #closed = new AbortController();
  readonly #alarm: Alarm;
  readonly #alerts = new AlertNotices();
  readonly #money: BalanceWatch;
  readonly #watches: LeaseWatch[];
  /** Identifies the newest delivery of the key to each site. It supersedes the earlier ones. */
  readonly #keyDeliveries = new Map<number, symbol>();
  #failure: { readonly error: unknown } | undefined;

  constructor(options: RunWatchOptions) {
    this.options = options;
    this.run = options.run;
    this.signal = AbortSignal.any([this.#closed.signal, ...(options.signal ? [options.signal] : [])]);
    this.#alarm = new Alarm(options.clock);
    this.#money = new BalanceWatch(options.market, options.run.leases[0]?.job === undefined);
    this.copies = new RunCopier(
      options,
      this.signal,
      (kind) => this.emit({ kind }),
      (notice, words) => this.emit({ kind: "notice", notice, words }),
    );
    this.#watches = options.run.leases.map((lease, site) => this.#watch(lease, site));
  }

  /** A site that is still finishing the watch of its former lease is reported as not yet polled. */
  get sites(): ObservedSite[] {
    return this.#watches.map(({ health, end, isStopping }, site) => {
      const isCurrent = this.#isCurrent(site);
      return {
        status: isCurrent ? health.status : undefined,
        wasAsked: isCurrent && wasPolled(health),
        wasLive: health.wasLive,
        isStopping,
        isOtherProtocol: isCurrent && mismatchedProtocolOf(health.problem) !== undefined,
        end: isCurrent ? end : undefined,
      };
    });
  }

  /** Waits for an update, for at most `ms`. Throws the error that ended the watch, if any. */
  async changed(ms: number): Promise<void> {
    await this.#alarm.sleep(ms, this.signal);
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Adopts the run's latest leases. A site switches to its new lease once the log of the former one has ended. */
  async update(run: RunWatchOptions["run"]): Promise<void> {
    this.run = run;
    for (const [site, { end, lease }] of this.#watches.entries()) {
      if (end === undefined || this.#isCurrent(site) || !isOwnRun(run)) continue;
      const isMoved = run.former?.findLast((lease) => lease.site === site)?.isMoved === true;
      await this.emit({ kind: "replaced", run, site, ...(isMoved && { isMoved }) });
      this.copies.forget(site, lease);
      this.#watches[site] = this.#watch(leaseAt(run, site), site);
      for (const other of run.leases.keys()) if (other !== site) this.#giveKey(other); // announce the new node
    }
  }

  /** Stores a site's attempts in the run's record, because its node may never respond again. */
  withProgress(run: Run, site: number): Run {
    const { status, statusAt } = this.#isCurrent(site) ? (this.#watches[site]?.health ?? {}) : {};
    return withProgress(run, site, status, statusAt);
  }

  /** Copies the last state of a site that could not move. */
  async copyLast(site: number): Promise<void> {
    const watch = this.#watches[site];
    if (watch !== undefined) await this.copies.finish(site, watch.lease, watch.health.status);
  }

  stopSites(sites: readonly number[], reason: KnownEndReason = "other-provider-ended"): void {
    for (const site of sites) this.#watches[site]?.stop(reason, reason === "lost");
  }

  /** Stops copying and returns the final event. Call this when all sites have ended. */
  async conclude(): Promise<RunEvent & { readonly kind: "over" }> {
    const ends = this.#watches.map(({ end }) => end);
    for (const [site, end] of ends.entries())
      if (end && END_RULES[end.kind].next === "move") await this.copyLast(site);
    await this.copies.stop();
    const whole = mergeSiteStatuses(this.#statuses, true);
    // A node reports why it was stopped only if it was told, so fall back to the local reason.
    const isStopped = (whole?.result?.statement.outcome ?? "Stopped") === "Stopped";
    const why = isStopped ? this.#watches.find((watch) => watch.why !== undefined)?.why : undefined;
    const status = whole && why ? { ended: why, ...whole } : whole;
    const unread = ends.find((end) => end?.problem !== undefined)?.problem;
    const words =
      unread !== undefined && status?.result === undefined
        ? `The lease is over, but its status cannot be read. ${unread.message}${unread.code === "VERSION_UNSUPPORTED" ? ` ${unread.hint}` : ""}`
        : describeEnd(status);
    const isLost = ends.some((end) => end?.needsProvider && END_RULES[end.kind].next === "replace");
    return { kind: "over", status, words, isLost };
  }

  /** Returns when nothing writes to the sink and the stores any more, so that the next watch can use them. */
  async close(): Promise<void> {
    this.#closed.abort();
    await this.copies.settled();
  }

  emit(event: RunEvent): Promise<void> {
    return this.options.onEvent(event);
  }

  async onAsked(_site: number, isNew: boolean): Promise<void> {
    const sites = this.#statuses;
    const status = mergeSiteStatuses(sites);
    if (isNew && status !== undefined) {
      const notices = this.#alerts.next(status);
      await this.emit({ kind: "status", status, sites });
      for (const notice of notices) await this.emit(notice);
    }
    this.#alarm.ring();
    this.options.duties.reportSlowRetries();
    if (sites.every((one) => one?.phase === "ending" || one?.phase === "over"))
      return this.options.duties.withdraw({ type: "chain" });
    if (!this.#money.isDue) return;
    const checkBalance = async (): Promise<void> => {
      const words = await this.#money.look(this.run);
      if (words !== undefined) await this.emit({ kind: "notice", notice: "money-short", words });
    };
    await this.options.duties.attempt({ type: "chain" }, checkBalance, this.signal);
  }

  onPresent(site: number, status: RunStatus | undefined): void {
    // The client may have exited before sending the key, or the node may have been unreachable while another was replaced.
    const { phase = "waiting" } = status ?? {};
    if (phase === "waiting" || (this.run.orders?.length ?? 0) > 1) this.#giveKey(site);
  }

  lastLogAt(): number {
    // The log of a provider whose status is unclear may be growing.
    return this.#watches.some(({ health, end }) => isStatusUnknown(health) && end === undefined)
      ? this.options.clock.now() / 1000
      : Math.max(0, ...this.#statuses.map((status) => status?.lastLogAt ?? 0));
  }

  isHeldUp(site: number): boolean {
    return isWaitingForOtherSite(this.#statuses, site);
  }

  partnersOf(site: number): readonly NodeLeaseRef["node"][] | undefined {
    // Ignore stale statuses, because the other site may be lost too.
    const isLinked = this.#watches.some(
      ({ health: { status, statusAt } }) =>
        statusAt > this.options.clock.now() - MAX_STATUS_AGE_MS &&
        status?.links?.some((link) => link.site === site && link.isUp),
    );
    return isLinked ? undefined : this.run.leases.toSpliced(site, 1).map(({ node }) => node);
  }

  get #statuses(): (RunStatus | undefined)[] {
    return this.#watches.map(({ health }) => health.status);
  }

  #isCurrent(site: number): boolean {
    const [watched, current] = [this.#watches[site]?.lease, this.run.leases[site]];
    return watched !== undefined && current !== undefined && leaseKey(watched) === leaseKey(current);
  }

  #watch(lease: NodeLeaseRef, site: number): LeaseWatch {
    const watch = new LeaseWatch(this, site, lease);
    watch
      .follow()
      .then(() => this.#withdrawDutiesOf(lease))
      .catch((error: unknown) => {
        this.#failure ??= { error };
      })
      .finally(this.#alarm.ring);
    return watch;
  }

  #withdrawDutiesOf(lease: NodeLeaseRef): void {
    const { duties } = this.options;
    duties.withdraw({ lease: leaseKey(lease) });
    if (this.#watches.some(({ end }) => end === undefined)) return;
    // These are only retried while a lease is being watched.
    for (const type of ["chain", "output-copy"] as const) duties.withdraw({ type });
  }

  #giveKey(site: number): void {
    const { run, signal, options } = this;
    if (!isOwnRun(run) || !this.#isCurrent(site)) return; // a new lease's own watch sends the key
    const [watch, delivery] = [this.#watches[site], Symbol()];
    this.#keyDeliveries.set(site, delivery);
    const deliver = () =>
      offerTaskKey({ ...options, run, signal }, site).catch((error: unknown) => {
        // Without the key, the node would be paid for waiting.
        if (isDistrust(error) && options.mayStop && watch?.health.status?.phase === "waiting")
          watch.stop("never-started", true);
        throw error;
      });
    void options.duties.persist({ type: "key-delivery", lease: leaseKey(leaseAt(run, site)) }, deliver, {
      signal,
      isNeeded: () => watch?.end === undefined && this.#keyDeliveries.get(site) === delivery,
    });
  }
}
