import {
  type DekuperError,
  type EndReason,
  formatSeconds,
  MIN_SECONDS,
  type RunStatus,
  workersOfSite,
} from "@dekuper/protocol";
import { restoresFiles } from "../data/restore.ts";
import { pause } from "../peer/retries.ts";
import { isAnswer } from "./answers.ts";
import { BucketWatch } from "./bucket-watch.ts";
import { drainWords, endWords, isHandedOn, isProvidersFault } from "./end-words.ts";
import type { LeaseEnd, LeaseWatchOptions } from "./lease-watch-options.ts";
import { Logs } from "./logs.ts";
import { restartWords } from "./restart-words.ts";
import { hasBegun, standstillOf } from "./standstill.ts";
import { endClock, isClockStopped, stopRun } from "./stop.ts";
import type { WatchOptions } from "./watch-options.ts";
import { Witnesses } from "./witnesses.ts";

/** Time without an answer after which to tell the user, in milliseconds. */
const AWAY_MS = 15_000;
/** Shortest and longest time between two questions for the status, in milliseconds. */
const POLL_MS = 1_000;
const CALM_POLL_MS = 5_000;
/** The longest time applies once all commands have run for this long, in milliseconds. */
const CALM_AFTER_MS = 30_000;
const ANSWER_MS = 10_000;
/** Time after which to retry a failed stop, in milliseconds. */
const STOP_AGAIN_MS = 30_000;
/** If the order is younger than this, its command cannot have run before the watch began. In seconds. */
const NEW_SECONDS = 600;
/** Time limit for the rest of the log after the end of a run, in milliseconds. */
const LOG_MS = 15_000;

/** Default of `lostAfter`, and the minimum number of unanswered questions, because a laptop may have slept. */
const LOST_SECONDS = 120;
const LOST_TRIES = 8;
/** Least silence of a node that others miss too, in milliseconds. Kubernetes usually restarts a crashed daemon sooner. */
const GONE_MS = 20_000;
/** If the client hears no node at all, its own connection may be down. Then it waits this many times longer. */
const ALONE_FACTOR = 10;
/** Time to reach the node once this machine is online again, in milliseconds. The chain usually answers first. */
const RECONNECT_MS = 60_000;

const stoppedFor = (reason: string): EndReason => ({ reason, by: "follower" });

/** What a lease's workers can have saved, in bytes. A node that names more gains no time by it. */
const storageBytesOf = ({ spec }: WatchOptions["run"]) =>
  spec === undefined ? 0 : spec.resources.storageMiB * 2 ** 20 * workersOfSite(spec);

/** Follows one provider's part of a run until its lease is over. Stops it if the provider is lost or its command stands still. */
export class LeaseWatch {
  private readonly options: LeaseWatchOptions;
  private readonly signal: AbortSignal;
  private readonly logs: Logs;
  private readonly bucket: BucketWatch;
  private readonly witnesses: Witnesses;
  /** When the node last gave a status, in milliseconds. */
  statusAt = 0;
  /** True once this watch has seen the lease before its end. */
  private wasLive = false;
  /** Time at which the command was last seen running, or at which the watch began. In milliseconds. */
  private ranAt = Date.now();
  private isNew: Promise<boolean> | undefined;
  private status: RunStatus | undefined;
  private answeredAt = Date.now();
  /** Time since which all commands run and the node answers, in milliseconds. */
  private calmSince = Date.now();
  /** When the commands were last seen paused for a move, Unix time. */
  private pausedAt = 0;
  /** When neither the node nor the chain answered last, in milliseconds. */
  private offlineAt = Number.NEGATIVE_INFINITY;
  private isAway = false;
  private isStopping = false;
  private unanswered = 0;
  /** Time up to which the node had claimed its pay when it was last unreachable. */
  private paidUntil: number | undefined;
  private isLost = false;
  private why: EndReason | undefined;
  /** The node's last answer, if it was an error or could not be read. */
  private problem: DekuperError | undefined;
  private readonly toldProblems = new Set<string>();
  /** Since when the node says that it has no such lease, in milliseconds, and how often it has said so. */
  private denied: { readonly since: number; count: number } | undefined;

  constructor(options: LeaseWatchOptions) {
    this.options = options;
    this.signal = options.signal;
    const { links, lease, site, signal, onLog } = options;
    this.logs = new Logs({ links, lease, site, signal, onEvent: onLog });
    this.bucket = new BucketWatch(options, (words) => options.notify("not-copied", words));
    this.witnesses = new Witnesses(links, lease.node);
  }

  /** Returns when the lease is over and no longer costs anything. */
  async follow(): Promise<LeaseEnd> {
    const { copies, lease, site } = this.options;
    if (site === 0) this.logs.follow(1); // the others follow once the node has said how many there are
    while (!(await this.look())) {
      await this.options.onTurn();
      await this.requireMotion();
      const waits = [pause(this.pollMs(), this.signal)];
      // When the logs end, the run has usually ended too.
      if (this.logs.isFollowing) waits.push(this.logs.ended().then(() => pause(POLL_MS / 5, this.signal)));
      await Promise.race(waits);
    }
    this.logs.end();
    const { why, problem } = this;
    if (problem !== undefined) return { status: this.status, isLost: this.isLost, why, problem };
    if (!this.isAway) {
      await Promise.race([this.logs.ended(), pause(LOG_MS, this.signal)]);
      if (!this.mayMove) await copies.finish(site, lease, this.status);
      if (!this.isKept) await this.requireEnd();
    }
    const hasOthers = this.options.run.leases.length > 1;
    if (hasOthers && this.status?.result?.statement.outcome === "CutOff" && !this.isStopping) {
      await this.options.notify("lost", endWords(this.status));
      return { status: this.status, isLost: true };
    }
    // It has waited for another provider in vain, and so would its replacement.
    if (hasOthers && this.status?.left?.reason === "not-started")
      return { status: this.status, isLost: this.isLost, why };
    const isLost = this.status?.result === undefined && (this.isLost || isProvidersFault(this.status));
    return { status: this.status, isLost, why };
  }

  /** Tells whether the lease has ended so that `move` takes it on. A run that was drained long ago hires nobody. */
  get mayMove(): boolean {
    const isFresh = this.wasLive || this.status?.ended?.reason === "moved";
    return this.options.move !== undefined && isFresh && !this.isStopping && isHandedOn(this.status);
  }

  /** Tells whether the node rightly goes on being paid after the result. */
  private get isKept(): boolean {
    const { spec } = this.options.run;
    return this.status?.keepsUntil !== undefined && (spec === undefined || spec.keep !== undefined);
  }

  /** Tells whether the node has answered, or has failed to. */
  get wasAsked(): boolean {
    return this.status !== undefined || this.unanswered > 0 || this.problem !== undefined;
  }

  /** Tells whether the node answers, but this client cannot tell what its workers do. */
  get isUnclear(): boolean {
    return this.problem !== undefined || this.status?.phase === "unknown";
  }

  /** Returns the time until the next question. It grows while all commands just run, because each answer costs the node processor time. */
  private pollMs(): number {
    const { phase, workers = [] } = this.status ?? {};
    const isRunning = phase === "running" && workers.every((state) => state === "running");
    if (!isRunning || this.unanswered > 0 || this.isStopping) this.calmSince = Date.now();
    const calm = Math.min(1, (Date.now() - this.calmSince) / CALM_AFTER_MS);
    return Math.max(POLL_MS, calm * CALM_POLL_MS);
  }

  /** Asks the node for the status. Returns true if the lease is over. */
  private async look(): Promise<boolean> {
    const { market, links, lease, site, copies, notify, onStatus, onPresent } = this.options;
    const { node, taskId, index } = lease;
    try {
      const until = AbortSignal.any([this.signal, AbortSignal.timeout(ANSWER_MS)]);
      const status = await links.ask(node, "status", { taskId, index }, until);
      if (this.isAway || this.status === undefined || this.problem !== undefined) onPresent(status);
      await this.heard();
      this.problem = undefined;
      this.denied = undefined;
      if (this.status !== undefined && status.attempt > Math.max(1, this.status.attempt))
        await notify("restarted", restartWords(lease, this.status, status));
      if (status.drainAt !== this.status?.drainAt && status.phase !== "over")
        await notify("draining", drainWords(status.drainAt, this.options.move !== undefined));
      if (status.pause !== undefined && this.status?.pause === undefined)
        await notify(
          "moving",
          "The command saves its work, to move to another provider. A report of SIGTERM in its log is no failure.",
        );
      await this.preserve(status);
      const isSame = JSON.stringify(status) === JSON.stringify(this.status);
      this.status = status;
      this.statusAt = Date.now();
      this.wasLive ||= status.phase !== "over";
      if (!isSame) await onStatus(status);
      if (hasBegun(status.phase)) this.ranAt = Date.now();
      this.logs.follow(status.workers.length);
      if (!this.mayMove) copies.follow(site, lease, status);
      await this.bucket.follow(lease, status);
      if (status.phase === "unknown") return isClockStopped(market, lease).catch(() => false);
      return status.phase === "over";
    } catch (error) {
      this.signal.throwIfAborted();
      if (isAnswer(error)) return this.endure(error);
      this.unanswered++;
      const isGone = await this.isGone();
      if (Date.now() - this.answeredAt < AWAY_MS) return false;
      if (!this.isAway)
        await notify("unreachable", "The node does not answer. The run may still be going on.");
      this.isAway = true;
      this.problem = undefined;
      if (!(await isClockStopped(market, lease).catch(() => false))) return this.giveUp(isGone);
      // The client was stopped before it sent the order for this provider.
      this.isLost ||= (await market.task(taskId)) === undefined;
      return true;
    }
  }

  private async heard(): Promise<void> {
    this.answeredAt = Date.now();
    if (this.isAway) await this.options.notify("reachable", "The node answers again.");
    this.isAway = false;
    this.unanswered = 0;
    this.paidUntil = undefined;
    this.witnesses.reset();
  }

  /** Keeps this machine's copy of the output from commands that may have begun without it. */
  private async preserve({ attempt }: RunStatus): Promise<void> {
    const { copies, lease, run } = this.options;
    const goesOn = lease.taskId !== run.taskId || run.spec?.after !== undefined;
    if (goesOn && this.status === undefined)
      await copies.preserve({ id: lease.taskId, isRestored: lease.output !== undefined });
    if (attempt > Math.max(1, this.status?.attempt ?? 1) && !restoresFiles(lease))
      await copies.preserve({ id: `${lease.taskId} ${lease.index} ${attempt}`, isRestored: false });
  }

  /**
   * Goes on after an answer that is an error or cannot be read. The node is there, and its work may be fine, so only the chain
   * tells the end. The exception is a node that keeps saying that it has no such lease. Returns true if the lease is over.
   */
  private async endure(error: DekuperError): Promise<boolean> {
    const { market, lease, notify, onPresent, lostAfter = LOST_SECONDS } = this.options;
    if (this.problem === undefined && this.status === undefined) onPresent(undefined);
    await this.heard();
    this.problem = error;
    this.ranAt = Date.now();
    if (await isClockStopped(market, lease).catch(() => false)) {
      // The client was stopped before it sent the order for this provider.
      this.isLost ||= (await market.task(lease.taskId)) === undefined;
      return true;
    }
    if (!this.toldProblems.has(error.code))
      await notify(
        "unreadable",
        `The run's status cannot be read, but the run is not stopped. ${error.message}`,
      );
    this.toldProblems.add(error.code);
    this.denied = error.code === "NOT_FOUND" ? (this.denied ?? { since: Date.now(), count: 0 }) : undefined;
    if (this.denied === undefined || ++this.denied.count < LOST_TRIES) return false;
    if (Date.now() - this.denied.since < lostAfter * 1_000) return false;
    try {
      await market.stopLeases(lease.taskId, [lease.index]);
    } catch {
      return false;
    }
    this.isLost = true;
    this.why = stoppedFor("lost");
    await notify(
      "lost",
      `The provider has not known the run for ${formatSeconds(lostAfter)}, so its lease was stopped.`,
    );
    return true;
  }

  /** Tells whether nobody else hears the node either. Haste helps only a run that can go on elsewhere. */
  private async isGone(): Promise<boolean> {
    const { market, lease, replace, lostAfter, partners } = this.options;
    if (replace === undefined || lostAfter !== undefined) return false;
    const isMissed = await this.witnesses.isGone(this.status?.witnesses ?? [], partners() ?? []);
    if (!isMissed || partners() === undefined || Date.now() - this.statusAt < GONE_MS) return false;
    // The clock of a lease that its consumer has stopped runs to the end of the first minute.
    return !(await isClockStopped(market, lease, MIN_SECONDS).catch(() => true));
  }

  /** Stops the clock of a lost node. Returns true if it did. */
  private async giveUp(isGone: boolean): Promise<boolean> {
    const { market, links, lease, notify, lostAfter = LOST_SECONDS } = this.options;
    try {
      const terms = await market.lease(lease.taskId, lease.index).catch((error: unknown) => {
        this.offlineAt = Date.now();
        throw error;
      });
      const paidUntil = terms?.paidUntil;
      const heard = links.presence();
      const hasClaimed = paidUntil !== (this.paidUntil ?? paidUntil);
      const isSeen = hasClaimed || heard.has(lease.node);
      // In a large market, a heartbeat counts as presence for minutes.
      const isAlive = hasClaimed || Date.now() - (heard.get(lease.node)?.receivedAt ?? 0) < AWAY_MS;
      if (isAlive) this.witnesses.reset();
      this.paidUntil = paidUntil;
      if (isSeen) {
        this.answeredAt = Date.now() - AWAY_MS; // the node is alive, but this client cannot reach it
        this.unanswered = 0;
      }
      const awayFor = Date.now() - this.answeredAt;
      const mostMs = lostAfter * 1_000 * (heard.size > 0 ? 1 : ALONE_FACTOR);
      if ((!isGone || isAlive) && (awayFor < mostMs || this.unanswered < LOST_TRIES)) return false;
      if (!isGone && Date.now() < this.offlineAt + RECONNECT_MS) return false;
      await market.stopLeases(lease.taskId, [lease.index]);
    } catch {
      return false; // this client's own connection may be down
    }
    this.isLost = true;
    this.why = stoppedFor("lost");
    await notify(
      "lost",
      isGone
        ? "The provider answers neither this machine nor other nodes, so its lease was stopped."
        : `The provider has not answered for ${formatSeconds(lostAfter)}, so its lease was stopped.`,
    );
    return true;
  }

  /** Stops the clock of a node that reported the end but is still paid. */
  private async requireEnd(): Promise<void> {
    const { market, lease, notify } = this.options;
    const why = "The node reported the end of the run, but was still paid";
    const words = await endClock(market, lease, this.signal).then(
      (wasStopped) => (wasStopped ? `${why}. Its clock was stopped.` : undefined),
      (error: unknown) => {
        this.signal.throwIfAborted();
        return `${why}. Stop the run: ${error instanceof Error ? error.message : String(error)}`;
      },
    );
    if (words !== undefined) await notify("stands-still", words);
  }

  /** Stops the lease if the node makes no progress. */
  private async requireMotion(): Promise<void> {
    const { run, lease, lastLogAt, isHeldUp, notify } = this.options;
    if (isHeldUp()) this.ranAt = Date.now();
    if (this.status?.pause !== undefined) this.pausedAt = Date.now() / 1000;
    if (this.isUnclear) return;
    // If the node never answered, its command may have started before this watch.
    if (this.isStopping || (this.status === undefined && !(await this.wasJustOrdered()))) return;
    const now = Date.now() / 1000;
    const { phase = "waiting", startedAt = now, output, checkpoint } = this.status ?? {};
    const idle = run.spec?.idle ?? 0;
    const othersAge = run.leases.length > 1 ? CALM_POLL_MS / 1000 : 0; // another provider's log may have grown since
    const savedBytes = Math.max(lease.restoredBytes ?? 0, (output?.size ?? 0) + (checkpoint?.size ?? 0));
    const standstill = standstillOf(phase, {
      waitingFor: now - this.ranAt / 1000,
      silentFor: now - Math.max(lastLogAt(), startedAt, this.pausedAt) - othersAge,
      inputBytes: (run.spec?.inputBytes ?? 0) + Math.min(savedBytes, storageBytesOf(run)),
      isPrivate: run.spec?.login !== undefined,
      idle,
    });
    if (standstill === undefined) return;
    const isLate = standstill === "never-started";
    this.isLost ||= isLate;
    const why = isLate
      ? "The command did not start in time"
      : `The log has been silent for ${formatSeconds(idle)}`;
    this.stop(isLate ? "never-started" : "idle", isLate);
    await notify(standstill, `${why}. The run was stopped.`);
  }

  /** Ends the provider's part of the run, in the background. The status shows when it has ended. */
  stop(reason: string, now = false): void {
    if (this.isStopping) return;
    this.isStopping = true;
    const why = stoppedFor(reason);
    this.why ??= why;
    const { market, links, lease } = this.options;
    stopRun({ market, links, run: { leases: [lease] }, now, why, signal: this.signal })
      .catch(() =>
        pause(STOP_AGAIN_MS, this.signal).then(() => {
          this.isStopping = false;
        }),
      )
      .catch(() => undefined); // the watch was closed
  }

  private wasJustOrdered(): Promise<boolean> {
    const { market, lease } = this.options;
    this.isNew ??= Promise.all([market.task(lease.taskId), market.head()]).then(
      ([task, head]) => task !== undefined && Number(head.timestamp) - task.startedAt < NEW_SECONDS,
      () => false,
    );
    return this.isNew;
  }
}
