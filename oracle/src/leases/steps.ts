/**
 * Connects the pure planner to the actions. On each pass of the reconcile loop it gathers a lease's state, asks
 * `planLease` what to do, and runs that action in the background. Each lease has at most one action in progress, and
 * failures are retried with backoff. Claims are sent separately, so that a long action never delays payment.
 */

import { endedBecause, type LeaseRef, loadingSeconds, savingSeconds } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { Backoff } from "../base/backoff.ts";
import type { Clock } from "../base/clock.ts";
import { leaseName } from "../base/lease-name.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type { Metrics } from "../base/metrics.ts";
import type { ContractCall } from "../chain/calls.ts";
import type { ChainLease } from "../chain/leases.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { TransactionQueue } from "../chain/transactions.ts";
import { drainDeadlineOf } from "../offers/availability/drain.ts";
import type { Health } from "../offers/availability/health.ts";
import type { MeshService } from "../peers/mesh/mesh.ts";
import type { LeaseJournal, LeaseRecord } from "../storage/journal/leases.ts";
import type { Ledger } from "../storage/sales/ledger.ts";
import type { LeaseActions } from "./actions.ts";
import type { ChainView } from "./chain-view.ts";
import type { ClusterView } from "./cluster-view.ts";
import type { GpuGuests } from "./gpu-guests.ts";
import type { HangWatch } from "./hang/hang-watch.ts";
import type { IdleWatch } from "./idle-watch.ts";
import type { KeyWaits } from "./key-waits.ts";
import type { LeaseVolumes } from "./lease-volumes.ts";
import type { LogCapture } from "./log-capture.ts";
import { podRanksOf } from "./places.ts";
import type { LeaseFacts } from "./plan/facts.ts";
import { maxBytesLoadedAtStart, planLease } from "./plan/lease.ts";
import { billingDeadlinesOf, isClaimDue } from "./plan/money.ts";
import type { LeaseAction, Plan } from "./plan/plan.ts";
import { isLeasePreempted } from "./plan/preemption.ts";
import type { AttemptTimes } from "./progress/attempt-times.ts";
import type { CopyProgress } from "./progress/copy-progress.ts";
import { StallTimeout } from "./progress/silence.ts";
import type { UsageMeter } from "./progress/usage-meter.ts";
import type { SnapshotScheduler } from "./snapshots.ts";
import type { WasteWatch } from "./waste/waste-watch.ts";

export interface LeaseReconcilerDeps {
  readonly reader: Pick<ChainReader, "now">;
  readonly queue: Pick<TransactionQueue, "isPending" | "send">;
  readonly chain: ChainView;
  readonly cluster: ClusterView;
  readonly journal: LeaseJournal;
  readonly actions: LeaseActions;
  readonly logs: Pick<LogCapture, "follow" | "forget">;
  readonly idle: Pick<IdleWatch, "consider" | "of" | "settled">;
  readonly hangs: Pick<HangWatch, "consider" | "isRestartDue" | "forget" | "settled">;
  readonly guests: Pick<GpuGuests, "review" | "factsOf" | "forget">;
  readonly waste: Pick<WasteWatch, "review" | "forget" | "settled">;
  readonly keyWaits: Pick<KeyWaits, "silentFor" | "forget">;
  readonly times: Pick<AttemptTimes, "consider" | "forget">;
  readonly usage: Pick<UsageMeter, "consider" | "forget" | "settled">;
  readonly snapshots: Pick<SnapshotScheduler, "consider" | "settled">;
  readonly progress: Pick<CopyProgress, "of" | "forget">;
  readonly volumes: Pick<LeaseVolumes, "consider" | "settled">;
  /** The mesh that connects workers to other providers. Undefined if this node does not offer such connections. */
  readonly links:
    | Pick<
        MeshService,
        "consider" | "isReady" | "isStranded" | "cutOffAt" | "leadCause" | "forget" | "settled"
      >
    | undefined;
  /** See `WaitingPods.clearedAt`. */
  readonly clearedAt?: () => number | undefined;
  readonly ledger: Pick<Ledger, "hired">;
  readonly metrics: Metrics;
  readonly health: Health;
  readonly clock: Pick<Clock, "now">;
  readonly log: OracleLog;
  readonly keepFinishedPods: boolean;
  /** Called after each action, so that the daemon reads the new state. */
  readonly onChange: () => void;
}

/** An action is aborted if it makes no progress for this long. Actions that make progress have no time limit. */
const ACTION_STALL_TIMEOUT_MS = 15 * 60_000;
const FIRST_RETRY_DELAY_MS = 1_000;
const MAX_RETRY_DELAY_MS = 30_000;

/** Plans each lease and runs its next action. A slow action of one lease does not delay the others. */
export class LeaseReconciler {
  private readonly deps: LeaseReconcilerDeps;
  private readonly busy = new Map<string, Promise<void>>();
  private readonly retries = new Backoff(FIRST_RETRY_DELAY_MS, MAX_RETRY_DELAY_MS);
  private readonly warned = new Set<string>();

  constructor(deps: LeaseReconcilerDeps) {
    this.deps = deps;
  }

  /** Starts the next action of every ordered lease, without waiting for it. */
  round(leases: readonly LeaseRecord[], signal: AbortSignal): void {
    for (const lease of leases) {
      const met = this.meet(lease, this.deps.chain.of(lease));
      if (!met.steps.has("hired")) continue;
      const record = this.deps.waste.review(this.deps.guests.review(this.reclaim(met)));
      const { links, cluster, chain, idle } = this.deps;
      links?.consider(record, cluster.find(record), chain.termsOf(record), signal);
      idle.consider(record, cluster.find(record), signal);
      this.deps.hangs.consider(record, signal);
      const facts = this.factsOf(record);
      if (isClaimDue(facts, this.deps.reader.now())) this.claim(record);
      if (!this.isWaiting(leaseName(record))) this.step(record, facts, signal);
    }
  }

  /**
   * Ends on-chain leases that are missing from the journal, because the node runs only orders that it has a record of
   * quoting.
   */
  meetStrangers(leases: readonly LeaseRef[]): void {
    const { queue, health, log } = this.deps;
    for (const { taskId, index } of leases) {
      const call = { name: "complete", args: [taskId, BigInt(index), zeroHash] } as const;
      if (!health.maySign || queue.isPending(call)) continue;
      log.warn({ taskId, index }, "unknown-hire");
      this.send(call);
    }
  }

  /** Resolves when the actions and background work in progress have finished. */
  async settled(): Promise<void> {
    const { snapshots, volumes, links, idle, usage } = this.deps;
    await Promise.allSettled([
      ...this.busy.values(),
      snapshots.settled(),
      volumes.settled(),
      links?.settled(),
      idle.settled(),
      usage.settled(),
      this.deps.hangs.settled(),
      this.deps.waste.settled(),
    ]);
  }

  /** Records an order that has newly appeared on the chain, and returns the updated record. */
  private meet(record: LeaseRecord, lease: ChainLease): LeaseRecord {
    const { taskId, index, quote, hiredAt } = record;
    if (lease.kind !== "hired" || lease.startedAt === hiredAt) return record;
    const { journal, log } = this.deps;
    // Check the rate before recording the order, because the check would not be repeated after a crash.
    if (quote === undefined || lease.ratePerHour < quote.ratePerHour)
      journal.recordLeft(record, { reason: "unknown-quote" });
    journal.recordOrder(record, lease.startedAt);
    if (hiredAt === undefined) this.deps.ledger.hired(record.envelope);
    log.info({ taskId, index, ratePerHour: lease.ratePerHour.toString() }, "lease-hired");
    return journal.find(record) ?? record;
  }

  /**
   * Stops a lease whose machines the owner takes back, by a preemption or at a drain's deadline. This is recorded even while
   * an action is in progress, because a preempted pod may be gone before that ends.
   */
  private reclaim(record: LeaseRecord): LeaseRecord {
    const { health, clock, cluster, journal, log } = this.deps;
    const { taskId, index, stopCause, run, result, left, keepsUntil } = record;
    const isPreempted = isLeasePreempted({ record, cluster: cluster.factsOf(record) });
    const isDrained =
      clock.now() / 1000 >= (drainDeadlineOf(health.drain, record.envelope) ?? Number.POSITIVE_INFINITY) &&
      (keepsUntil !== undefined || cluster.find(record)?.stage !== "ended");
    if (!isPreempted && !isDrained) return record;
    const cause = isPreempted ? "preempted" : "drained";
    if (keepsUntil !== undefined) journal.recordRelease(record);
    else if ((stopCause ?? run ?? result ?? left) !== undefined) return record;
    else journal.recordStop(record, cause, endedBecause(cause, "node"));
    log.info({ taskId, index, cause }, "lease-reclaimed");
    return journal.find(record) ?? record;
  }

  /** Claims the payment earned so far. The same transaction prepays the next period. */
  private claim({ taskId, index, kept }: LeaseRecord): void {
    this.send({ name: "claim", args: [taskId, BigInt(index), kept ?? zeroHash] });
  }

  /** Sends a contract call without waiting for it. If it fails, a later pass of the loop sends it again. */
  private send(call: Extract<ContractCall, { name: "claim" | "complete" }>): void {
    const { queue, log } = this.deps;
    const key = `${call.name}:${call.args[0]}:${call.args[1]}`;
    if (this.isWaiting(key)) return;
    const sent = queue
      .send(call)
      .then(() => this.retries.succeeded(key))
      .catch((error: unknown) => {
        const retryInMs = this.failed(key, error);
        log.warn(
          { call: call.name, taskId: call.args[0], error: errorFields(error), retryInMs },
          "call-not-sent",
        );
      })
      .finally(() => this.busy.delete(key));
    this.busy.set(key, sent);
  }

  private step(record: LeaseRecord, facts: LeaseFacts, signal: AbortSignal): void {
    const { cluster, journal, reader, log, chain, logs, links } = this.deps;
    const { taskId, index } = record;
    const plan = planLease(facts, reader.now());
    log.debug({ taskId, index, chain: facts.chain.kind, plan: describePlan(plan) }, "planned");
    this.attend(record, facts, signal);
    const seen = cluster.find(record);
    // A restart needs the attempt's last training step on record, even if a lost worker cut the attempt short.
    const isRestart = plan.kind === "act" && ["restart", "fallBack", "retry"].includes(plan.action.kind);
    this.deps.times.consider(
      record,
      isRestart || (seen?.stage === "ended" && seen.attempt === record.attempt),
    );
    const isRunning = seen?.stage === "running" && record.steps.has("started");
    this.deps.usage.consider(
      record,
      isRunning ? podRanksOf(seen)[0] : undefined,
      signal,
      plan.kind === "act",
    );
    if (plan.kind === "act") {
      this.busy.set(leaseName(record), this.take(plan.action, record, signal));
    } else if (plan.kind === "done") {
      journal.close(record);
      cluster.forget(record);
      chain.forget(record);
      logs.forget(record);
      this.deps.progress.forget(record);
      this.deps.keyWaits.forget(record);
      this.deps.guests.forget(record);
      this.deps.times.forget(record);
      this.deps.usage.forget(record);
      this.deps.hangs.forget(record);
      this.deps.waste.forget(record);
      links?.forget(record);
      this.warned.delete(leaseName(record));
      log.info({ taskId, index }, "lease-over");
    }
  }

  private factsOf(record: LeaseRecord): LeaseFacts {
    const { chain, cluster, queue, health, keepFinishedPods, links } = this.deps;
    const args = [record.taskId, BigInt(record.index)] as const;
    return {
      chain: chain.of(record),
      terms: chain.termsOf(record),
      record,
      cluster: cluster.factsOf(record),
      node: {
        maySign: health.maySign,
        diskFull: health.isDiskFullFor(record),
        keepFinishedPods,
        isLinked: links?.isReady(record, cluster.find(record)) ?? true,
        isStranded: links?.isStranded(record),
        cutOffAt: links?.cutOffAt(record),
        leadCause: links?.leadCause(record),
        clearedAt: this.deps.clearedAt?.(),
        consumerSilentFor: this.deps.keyWaits.silentFor(record),
        copiedAgo: this.deps.progress.of(record)?.idleFor,
        silence: this.deps.idle.of(record),
        isHung: this.deps.hangs.isRestartDue(record),
        ...this.deps.guests.factsOf(record),
        isClaiming: queue.isPending({ name: "claim", args }),
        isCompleting: queue.isPending({ name: "complete", args }),
      },
    };
  }

  /** Background work while commands run: logs, snapshots, and a warning when money runs low. */
  private attend(record: LeaseRecord, { terms, cluster }: LeaseFacts, signal: AbortSignal): void {
    const { logs, snapshots, volumes, reader, log } = this.deps;
    const isRunning =
      cluster.isReachable && cluster.lease?.stage === "running" && record.steps.has("started");
    if (!isRunning || terms === undefined) return;
    const seen = this.deps.cluster.find(record);
    logs.follow(record, seen?.workers ?? [], signal);
    if (seen?.attempt === record.attempt && record.pause?.sentAt === undefined) {
      snapshots.consider(record, podRanksOf(seen), signal, seen.news);
      volumes.consider(record, podRanksOf(seen)[0], signal);
    }
    const { warnAt } = billingDeadlinesOf(terms, record);
    const isShort = warnAt !== undefined && reader.now() >= warnAt && terms.paidUntil >= warnAt;
    const key = leaseName(record);
    if (isShort && !this.warned.has(key))
      log.warn({ taskId: record.taskId, fundedUntil: terms.fundedUntil }, "lease-short-of-money");
    if (isShort) this.warned.add(key);
    else this.warned.delete(key);
  }

  private async take(action: LeaseAction, record: LeaseRecord, signal: AbortSignal): Promise<void> {
    const { metrics, log, actions, chain, cluster } = this.deps;
    const { taskId, index } = record;
    const { kind } = action;
    const key = leaseName(record);
    const context = { record, terms: chain.termsOf(record), seen: cluster.find(record) };
    const end = metrics.actionSeconds.startTimer({ action: kind });
    // Agents report no progress while they decrypt the inputs and restore saved files.
    const openingMs =
      kind === "run"
        ? 1000 * (loadingSeconds(maxBytesToDecrypt(record)) + savingSeconds(record.envelope))
        : 0;
    const limit = new StallTimeout(signal, ACTION_STALL_TIMEOUT_MS + openingMs);
    try {
      await actions.take(action, context, limit);
      this.retries.succeeded(key);
      metrics.actions.inc({ action: kind, result: "ok" });
      log.info({ taskId, index, action: kind }, "step-taken");
    } catch (error) {
      metrics.actions.inc({ action: kind, result: "failed" });
      const retryInMs = this.failed(key, error);
      log.warn({ taskId, index, action: kind, error: errorFields(error), retryInMs }, "step-failed");
    } finally {
      limit.end();
      end();
      this.busy.delete(key);
      cluster.stepped(record);
      this.deps.onChange();
    }
  }

  private isWaiting(key: string): boolean {
    return this.busy.has(key) || this.retries.waitingUntil(key, this.deps.clock.now()) !== undefined;
  }

  /** Records a failure, and returns the delay before the retry, in milliseconds. */
  private failed(key: string, error: unknown): number {
    const now = this.deps.clock.now();
    this.deps.health.note(error);
    return this.retries.failed(key, now) - now;
  }
}

/** Returns an upper bound on the bytes that a worker decrypts before an attempt. Restored files may fill its whole storage. */
function maxBytesToDecrypt({ envelope, attempt, key }: LeaseRecord): number {
  const hasSaved = attempt > 1 || (key?.output ?? key?.checkpoint) !== undefined;
  return Math.max(
    hasSaved ? envelope.resources.storageMiB * 2 ** 20 : 0,
    maxBytesLoadedAtStart({ envelope, ...(key && { key }) }),
  );
}

function describePlan(plan: Plan): string {
  if (plan.kind === "act") return plan.action.kind;
  return plan.kind === "wait" ? `wait: ${plan.reason}` : "done";
}
