import {
  type DekuperError,
  type EndReason,
  endedBecause,
  formatSeconds,
  jobRefOf,
  type KnownEndReason,
  type Message,
  MIN_SECONDS,
  type RunStatus,
} from "@dekuper/protocol";
import { Alarm, timeoutSignal } from "../../base/clock.ts";
import type { Duty, DutyType } from "../../model/conditions.ts";
import {
  DRAINED_MESSAGE,
  describeDrain,
  describeEnd,
  describePreemption,
  isStoppedForMove,
} from "../../model/end-messages.ts";
import { END_RULES, type EndKind, endKindOf, kindOfReason } from "../../model/ends.ts";
import { firstOrderOf, leaseKey, type NodeLeaseRef, type OrderedLease } from "../../model/run.ts";
import { detectProgressReset } from "../../model/steps.ts";
import { worded } from "../../model/stored-message.ts";
import { isResponseError, REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { connectionsFor } from "../../transport/trust-gate.ts";
import { canBeMined } from "../order/mining.ts";
import { ensureBillingStopped, isBillingStopped, stopRun } from "../order/stop.ts";
import { BucketWatch } from "./bucket-watch.ts";
import type { RunCopier } from "./copies.ts";
import {
  initialHealth,
  isHeardSinceSilence,
  isLeaseUnknownToNode,
  isStatusUnknown,
  judgeSilence,
  type LeaseHealth,
  LOST_AFTER_SECONDS,
  leaseStallReason,
  mayBeGone,
  POLL_MS,
  pollMsOf,
  statusOfRound,
  withProblem,
  withSilence,
  withStatus,
} from "./lease-health.ts";
import { SiteLogFollower } from "./logs.ts";
import { PeerProbes } from "./peer-probes.ts";
import type { LeaseEnd } from "./plan-sites.ts";
import { TrustWatch } from "./trust-watch.ts";
import {
  describeRestart,
  providerDiskWarning,
  restartedFromScratchWarning,
  slowCopyWarning,
  throttlingWarningsOf,
  UNUSED_GPU_WARNING,
} from "./warnings.ts";
import type { Notice, RunEvent, RunWatchOptions } from "./watch-options.ts";

/** If the order is more recent than this, assume that its command did not run before the watch began. */
const RECENT_ORDER_SECONDS = 600;
/** How long to wait for the remaining log output after a run ends. */
const LOG_DRAIN_TIMEOUT_MS = 15_000;
/** The minimum time between warnings about a provider's disk, which may alternate between full and not full. */
const DISK_WARNING_INTERVAL_MS = 3_600_000;

/** What a `LeaseWatch` needs from the watch of the whole run. */
export interface RunWatchContext {
  readonly options: RunWatchOptions;
  readonly run: RunWatchOptions["run"];
  readonly copies: RunCopier;
  readonly signal: AbortSignal;
  /** Shared by all leases, so that a run gets each of these warnings only once. */
  readonly warned: Set<Notice>;
  emit(event: RunEvent): Promise<void>;
  /** Called after each status request. `isNew` is true if the status has changed. */
  onAsked(site: number, isNew: boolean): Promise<void>;
  /**
   * Called on first contact and after an outage, when the node may need the task's key or the current list of the run's
   * nodes.
   */
  onPresent(site: number, status: RunStatus | undefined): void;
  /** When any worker of the run last wrote to its log, Unix time. */
  lastLogAt(): number;
  /** Tells whether a provider is ready and waits for another one. */
  isHeldUp(site: number): boolean;
  /** Returns the nodes of the other sites, or undefined while any of them is connected to this site's workers. */
  partnersOf(site: number): readonly NodeLeaseRef["node"][] | undefined;
}

/** Watches one lease until it ends. It collects observations for the rules in `lease-health.ts`, and acts on their decisions. */
export class LeaseWatch {
  readonly lease: NodeLeaseRef & Partial<OrderedLease>;
  health: LeaseHealth;
  /** Set when the lease is over and no longer costs anything. */
  end: LeaseEnd | undefined;
  /** The reason why this watch stopped the lease, or is trying to. */
  why: EndReason | undefined;
  readonly #sites: RunWatchContext;
  readonly #site: number;
  readonly #logs: SiteLogFollower;
  readonly #bucket: BucketWatch;
  readonly #witnesses: PeerProbes;
  readonly #toldProblems = new Set<string>();
  readonly #toldThrottling = new Set<string>();
  #isNew: Promise<boolean> | undefined;
  #stopping: Promise<unknown> | undefined;
  #isGivingUp = false;
  #wasOnline = true;
  #wasOrdered = true;
  #wasSeenOver = false;
  #warnedAttempt: number | undefined;
  #diskWarnedAt = Number.NEGATIVE_INFINITY;

  constructor(sites: RunWatchContext, site: number, lease: LeaseWatch["lease"]) {
    const { options, signal } = sites;
    const { links, clock } = options;
    this.#sites = sites;
    this.#site = site;
    this.lease = lease;
    this.health = initialHealth(clock.now());
    this.#logs = new SiteLogFollower({ links, lease, site, signal, onEvent: (event) => sites.emit(event) });
    this.#bucket = new BucketWatch({ ...options, run: sites.run });
    this.#witnesses = new PeerProbes(connectionsFor(links, sites.run.choice), lease.node);
  }

  get isStopping(): boolean {
    return this.#isGivingUp || this.#stopping !== undefined;
  }

  async follow(): Promise<void> {
    const { options, copies, signal, run } = this.#sites;
    const { clock } = options;
    const alarm = new Alarm(clock);
    this.#logs.onEnded = alarm.ring; // the run has usually ended too
    if (this.#site === 0) this.#logs.follow(1); // the other logs are added once the worker count is known
    const trust = new TrustWatch(options, this.lease, signal);
    while (!(await this.#ask())) {
      if (options.mayStop) trust.poll(this.#sites.run);
      if (options.mayStop) await this.#requireMotion();
      const pollMs = this.isStopping ? POLL_MS : pollMsOf(this.health, clock.now());
      await alarm.sleep(this.#logs.hasEnded ? POLL_MS / 5 : pollMs, signal);
    }
    trust.end();
    this.#logs.end();
    const { status, statusAt, problem, isAway } = this.health;
    if (problem === undefined && !isAway) {
      for (const until = clock.now() + LOG_DRAIN_TIMEOUT_MS; this.#logs.isOpen && clock.now() < until;)
        await alarm.sleep(until - clock.now(), signal);
      if (!this.#mayMove) await copies.finish(this.#site, this.lease, status);
      const isWarm =
        status?.keepsUntil !== undefined && (run.spec === undefined || run.spec.keep !== undefined);
      const isHost =
        status?.guests !== undefined && (run.spec === undefined || run.spec.perGpu !== undefined);
      // Whether a held machine or a shared GPU goes on is decided after the run's end is recorded.
      if (!isWarm && !isHost && status?.handOver === undefined) await this.#requireEnd();
    }
    const kind = this.#kind;
    if (kind === "cut-off" && run.leases.length > 1) await this.#notify("lost", describeEnd(status));
    const seen = { status, statusAt, wasOnline: this.#wasOnline, wasOrdered: this.#wasOrdered };
    await options.onEnd?.({ ...seen, lease: this.lease, kind });
    this.end = { kind, problem, needsProvider: this.#needsProvider(kind) };
  }

  /** Stops this lease in the background. A failed stop is retried while `isNeeded`. The status shows when the lease has ended. */
  stop(reason: KnownEndReason, now = false, isNeeded = () => true): void {
    const { options, signal } = this.#sites;
    const why = endedBecause(reason, "follower");
    this.why ??= why;
    if (!this.isStopping) this.#wasOnline = this.#hearsAnyNode();
    const stop = async (): Promise<void> => {
      await options.onStop?.(this.lease, why);
      await stopRun({
        ...options,
        run: { leases: [this.lease], spec: this.#sites.run.spec },
        now,
        why,
        signal,
      });
    };
    this.#stopping ??= options.duties
      .persist(this.#duty("stop"), stop, { signal, isNeeded: () => this.end === undefined && isNeeded() })
      .then(({ kind }) => {
        if (kind !== "done") this.#stopping = undefined;
      });
  }

  /** Tells whether this machine reaches the node, or has heard any heartbeat since the node fell silent. */
  #hearsAnyNode(): boolean {
    const { links } = this.#sites.options;
    return this.health.unanswered === 0 || isHeardSinceSilence(this.health, links.presence().values());
  }

  #duty(type: DutyType): Duty {
    return { type, lease: leaseKey(this.lease) };
  }

  get #kind(): EndKind {
    const { status, problem } = this.health;
    const facts = problem === undefined ? status : undefined;
    const isOwnReason = facts?.ended === undefined || (facts.result === undefined && this.why !== undefined);
    return endKindOf({ ...facts, ended: isOwnReason ? this.why : facts.ended });
  }

  #needsProvider(kind: EndKind): boolean {
    const hasOthers = this.#sites.run.leases.length > 1;
    if (kind === "cut-off") return hasOthers && this.why === undefined;
    // This provider gave up waiting for another site, and a replacement would have the same problem.
    if (hasOthers && this.health.status?.left?.reason === "not-started" && this.why === undefined)
      return false;
    return END_RULES[kind].next === "replace" || this.#mayMove;
  }

  /** True if the lease's state can be transferred directly to its next provider. */
  get #mayMove(): boolean {
    return this.#sites.options.canMove && this.why === undefined && isStoppedForMove(this.health.status);
  }

  /** Asks the node for the status. Returns true if the lease is over. */
  async #ask(): Promise<boolean> {
    const { options, signal } = this.#sites;
    const before = this.health;
    const answer = await this.#statusUnlessMissed().then(
      (status) => ({ status: statusOfRound(status, this.#sites.run.round) }),
      (error: unknown) => ({ error }),
    );
    signal.throwIfAborted();
    const now = options.clock.now();
    if ("status" in answer) this.health = withStatus(before, answer.status, now);
    else if (isResponseError(answer.error)) this.health = withProblem(before, answer.error, now);
    else this.health = withSilence(before, now);
    if ("status" in answer) options.duties.succeeded(this.#duty("provider-status"));
    else options.duties.failed(this.#duty("provider-status"), answer.error);
    const { isAway, unanswered } = this.health;
    if (unanswered === 0) this.#witnesses.reset();
    if (isAway && !before.isAway)
      await this.#notify("unreachable", "The node does not answer. The run may still be active.");
    if (before.isAway && !isAway) await this.#notify("reachable", "The node answers again.");
    if ("status" in answer) return this.#onStatus(answer.status, before);
    await this.#sites.onAsked(this.#site, false);
    return isResponseError(answer.error) ? this.#onProblem(answer.error, before) : this.#onSilence();
  }

  /**
   * Requests the status, but gives up early if peer probes find that the node is gone. A powered-off machine does not
   * refuse connections, so each request would otherwise run until its timeout.
   */
  async #statusUnlessMissed(): Promise<RunStatus> {
    const { options, signal } = this.#sites;
    const { links, clock } = options;
    const over = new AbortController();
    const until = AbortSignal.any([signal, over.signal]);
    const missed = async (): Promise<never> => {
      do await clock.sleep(POLL_MS, until);
      while (!(await this.#isMissed()));
      throw new DOMException("Other nodes cannot reach it either.", "TimeoutError");
    };
    const request = {
      ...jobRefOf(this.lease),
      ...(options.hasNext && { hasNext: options.hasNext() }),
      ...(this.#logs.hasEnded && { awaitsResult: true }),
    };
    const asking = links.ask(this.lease.node, "status", request, timeoutSignal(REQUEST_TIMEOUT_MS, until));
    return Promise.race([asking, missed()]).finally(() => over.abort());
  }

  async #warnOnce(notice: Notice, words: string | undefined): Promise<void> {
    if (words === undefined || this.#sites.warned.has(notice)) return;
    this.#sites.warned.add(notice);
    await this.#notify(notice, words);
  }

  /** Warns once for each lease and cause, because a GPU near its thermal limit keeps crossing it. */
  async #warnOfThrottling(status: RunStatus): Promise<void> {
    for (const [cause, words] of throttlingWarningsOf(status, this.#site)) {
      if (this.#toldThrottling.has(cause)) continue;
      this.#toldThrottling.add(cause);
      await this.#notify("gpu-throttled", words);
    }
  }

  async #onStatus(status: RunStatus, { status: last, isAway, problem }: LeaseHealth): Promise<boolean> {
    const { options, copies, run } = this.#sites;
    const { lease } = this;
    if (isAway || last === undefined || problem !== undefined) this.#sites.onPresent(this.#site, status);
    if (!this.isStopping) options.duties.withdraw(this.#duty("stop")); // the provider has recovered
    const isRestarted = status.attempt > Math.max(1, last?.attempt ?? 1);
    if (last !== undefined && isRestarted)
      await this.#notify("restarted", describeRestart(lease, last, status));
    if (options.canMove && kindOfReason(status.ended) === "drained") {
      if (last?.ended === undefined) await this.#notify("draining", DRAINED_MESSAGE);
    } else if (status.drainAt !== last?.drainAt && status.phase !== "over")
      await this.#notify("draining", describeDrain(status.drainAt, options.canMove));
    if (kindOfReason(status.ended) === "preempted" && last?.ended === undefined)
      await this.#notify("preempted", describePreemption(options.canMove));
    if (status.pause !== undefined && last?.pause === undefined)
      await this.#notify(
        "moving",
        "The command saves its work, to move to another provider. A report of SIGTERM in its log is no failure.",
      );
    if (status.isGpuUnused) await this.#warnOnce("gpu-unused", UNUSED_GPU_WARNING);
    await this.#warnOfThrottling(status);
    await this.#warnOnce("slow-copy", slowCopyWarning(status));
    // The commands may have begun without the files that this machine has copied.
    if (last === undefined && (lease.taskId !== firstOrderOf(run) || run.spec?.after !== undefined))
      await copies.preserve({ id: lease.taskId, isRestored: lease.output !== undefined });
    await this.#guardSavedWork(status);
    await this.#sites.onAsked(this.#site, JSON.stringify(status) !== JSON.stringify(last));
    this.#logs.follow(status.workers.length);
    if (!this.#mayMove) copies.follow(this.#site, lease, status);
    await this.#bucket.follow(lease, status);
    // A node keeps waiting for an order that it has prepared, even if the order was never sent.
    const isExpired = status.phase === "waiting" && !canBeMined(lease, options.clock.now() / 1000);
    // A node with a full disk waits for space, even after an immediate stop. If space frees up, `fetchRun` can get the result.
    const isStuck = status.isDiskFull === true && status.ended !== undefined;
    return status.phase === "unknown" || isExpired || isStuck
      ? this.#isOverOnChain()
      : status.phase === "over";
  }

  /** Must run before copying, because a new copy could overwrite saved files that the restarted script failed to load. */
  async #guardSavedWork(status: RunStatus): Promise<void> {
    const { options, copies, run } = this.#sites;
    const disk = providerDiskWarning(run, status);
    if (disk !== undefined && options.clock.now() - this.#diskWarnedAt >= DISK_WARNING_INTERVAL_MS) {
      this.#diskWarnedAt = options.clock.now();
      await this.#notify("provider-disk-full", disk);
    }
    // After a move, the run's record already has the next lease while this one is still ending.
    if (this.#warnedAttempt === status.attempt || run.leases[this.#site]?.taskId !== this.lease.taskId)
      return;
    const setback = detectProgressReset(run, this.#site, status);
    if (setback === undefined) return;
    this.#warnedAttempt = status.attempt;
    const words = restartedFromScratchWarning(run, this.#site, status);
    if (words !== undefined) await this.#notify("began-again", words);
    await copies.preserve({ id: `before step ${setback.reached}`, isRestored: false });
  }

  /**
   * Without a readable status, only the chain can show that the lease has ended, unless the node keeps denying that it has
   * the lease.
   */
  async #onProblem(error: DekuperError, before: LeaseHealth): Promise<boolean> {
    const { clock, lostAfter = LOST_AFTER_SECONDS } = this.#sites.options;
    if ((before.problem ?? before.status) === undefined) this.#sites.onPresent(this.#site, undefined);
    if (await this.#isOverOnChain()) return true;
    if (!this.#toldProblems.has(error.code))
      await this.#notify(
        "unreadable",
        `The run's status cannot be read, but the run is not stopped. ${error.message}`,
      );
    this.#toldProblems.add(error.code);
    const words = `The provider has not known the run for ${formatSeconds(lostAfter)}`;
    return isLeaseUnknownToNode(this.health, clock.now(), lostAfter) && this.#giveUp(words);
  }

  async #onSilence(): Promise<boolean> {
    const { market, links, clock, lostAfter, canReplace } = this.#sites.options;
    const { node, taskId, index } = this.lease;
    const isMissed = await this.#isMissed();
    if (!this.health.isAway) return false;
    if (await this.#isOverOnChain()) {
      // The node may have come back and ended the lease since the request began. Only it can say whether the run must go on.
      const isFinal = this.#wasSeenOver || !canReplace || this.why !== undefined;
      this.#wasSeenOver = true;
      return isFinal;
    }
    const terms = await market.lease(taskId, index).catch(() => null); // the balance check reports an outage
    if (terms === null) this.health = { ...this.health, offlineAt: clock.now() };
    if (terms === null) return false;
    const heard = links.presence();
    const heartbeatAt = heard.has(node) ? (heard.get(node)?.receivedAt ?? 0) : undefined;
    const evidence = { paidUntil: terms?.paidUntil, heartbeatAt, isAnyoneHeard: heard.size > 0, isMissed };
    const { health, isAlive, isLost } = judgeSilence(this.health, evidence, clock.now(), lostAfter);
    this.health = health;
    if (isAlive) this.#witnesses.reset();
    const words = isMissed
      ? "The provider answers neither this machine nor other nodes"
      : `The provider has not answered for ${formatSeconds(lostAfter ?? LOST_AFTER_SECONDS)}`;
    return isLost && this.#giveUp(words, isMissed);
  }

  /** Checks whether other nodes cannot reach the node either. Early detection is used only if the run can resume elsewhere. */
  async #isMissed(): Promise<boolean> {
    const { market, clock, canReplace, lostAfter } = this.#sites.options;
    if (!canReplace || lostAfter !== undefined) return false;
    const partners = () => this.#sites.partnersOf(this.#site);
    const isGone = await this.#witnesses.isGone(this.health.status?.witnesses ?? [], partners() ?? []);
    if (!isGone || partners() === undefined || !mayBeGone(this.health, clock.now())) return false;
    // A lease that the consumer has stopped is still billed until the end of its first minute.
    // If the chain does not answer either, this machine may be the one that is offline.
    return !(await isBillingStopped(market, this.lease, MIN_SECONDS).catch(() => true));
  }

  async #isOverOnChain(): Promise<boolean> {
    const { market } = this.#sites.options;
    try {
      if (!(await isBillingStopped(market, this.lease))) return false;
      // The client was stopped before it sent the order for this provider.
      this.#wasOrdered = (await market.task(this.lease.taskId)) !== undefined;
      if (!this.#wasOrdered) this.why ??= LOST_END_REASON;
      return true;
    } catch {
      return false; // the next poll asks again, and the balance check reports an outage
    }
  }

  /** Stops the billing of a lost node. Returns true on success. With `isMissed`, other nodes have confirmed the loss. */
  async #giveUp(words: string, isMissed = false): Promise<boolean> {
    const { market, mayStop, onStop, duties } = this.#sites.options;
    if (!mayStop) return false;
    const stop = async (): Promise<void> => {
      this.#isGivingUp = true;
      this.#wasOnline = isMissed || this.#hearsAnyNode();
      await onStop?.(this.lease, LOST_END_REASON);
      await market.stopLeases(this.lease.taskId, [this.lease.index]);
    };
    const { kind } = await duties.attempt(this.#duty("stop"), stop, this.#sites.signal);
    this.#isGivingUp = kind === "done";
    if (kind !== "done") return false;
    this.why = LOST_END_REASON;
    await this.#notify("lost", `${words}, so its lease was stopped.`);
    return true;
  }

  /** Stops the billing of a node that has reported the end of the run but is still charging for it. */
  async #requireEnd(): Promise<void> {
    const { options, signal } = this.#sites;
    const { market, duties } = options;
    const { lease } = this;
    let isOverdue = false;
    const stop = async (): Promise<void> => {
      // Only the first try waits for the node's own transaction.
      if (!isOverdue) {
        isOverdue = true;
        if (!(await ensureBillingStopped(market, lease, signal))) return;
      } else if (await isBillingStopped(market, lease)) return;
      else await market.stopLeases(lease.taskId, [lease.index]);
      await this.#notify(
        "stands-still",
        "The node reported the end of the run, but was still paid. Its billing was stopped.",
      );
    };
    await duties.persist(this.#duty("stop"), stop, { signal });
    signal.throwIfAborted();
  }

  /** Stops the lease if the node makes no progress. */
  async #requireMotion(): Promise<void> {
    const { options, run } = this.#sites;
    if (this.#sites.isHeldUp(this.#site)) this.health = { ...this.health, ranAt: options.clock.now() };
    if (isStatusUnknown(this.health) || this.#stopping !== undefined) return;
    // If the node never answered, its command may have started before this watch.
    if (this.health.status === undefined && !(await this.#wasJustOrdered())) return;
    const stall = this.#stall;
    if (stall === undefined) return;
    const isLate = stall === "never-started";
    this.stop(
      isLate ? stall : "idle",
      isLate,
      () => this.#stall !== undefined || this.health.status?.phase !== "running",
    );
    const why = isLate
      ? "The command did not start in time"
      : `The log has been silent for ${formatSeconds(run.spec?.idle ?? 0)}`;
    await this.#notify(stall, `${why}. Stopping its lease.`);
  }

  get #stall(): ReturnType<typeof leaseStallReason> {
    const { options, run } = this.#sites;
    const load = { restoredBytes: this.lease.restoredBytes, lastLogAt: this.#sites.lastLogAt() };
    return leaseStallReason(this.health, run, load, options.clock.now());
  }

  #wasJustOrdered(): Promise<boolean> {
    const { market } = this.#sites.options;
    this.#isNew ??= Promise.all([market.task(this.lease.taskId), market.head()]).then(
      ([task, head]) => task !== undefined && Number(head.timestamp) - task.startedAt < RECENT_ORDER_SECONDS,
      () => false, // in doubt, do not stop a command that may be running
    );
    return this.#isNew;
  }

  #notify(notice: Notice, message: Message): Promise<void> {
    const { provider } = this.lease;
    const name = provider !== undefined && this.#sites.run.leases.length > 1 ? `${provider}: ` : "";
    const named = typeof message === "string" ? name + message : [name, ...message];
    return this.#sites.emit({ kind: "notice", notice, ...worded(named) });
  }
}

const LOST_END_REASON: EndReason = endedBecause("lost", "follower");
