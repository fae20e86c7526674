/**
 * The daemon's reconcile loop. Like a Kubernetes controller it is level-triggered: each pass works from the current state
 * of the chain, the cluster and the journal, so a missed event only causes a delay. It polls the chain more often while a
 * consumer is waiting, and less often when the node has no leases.
 */

import type { Clock } from "../base/clock.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type { Metrics } from "../base/metrics.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { TransactionQueue } from "../chain/transactions.ts";
import type { ClusterDriver } from "../cluster/driver.ts";
import type { Health } from "../offers/availability/health.ts";
import type { WaitingPods } from "../offers/waiting-pods.ts";
import type { LeaseJournal } from "../storage/journal/leases.ts";
import type { ChainView } from "./chain-view.ts";
import type { ClusterView } from "./cluster-view.ts";
import type { LeaseReconciler } from "./steps.ts";

export interface LeaseLoopDeps {
  readonly reader: ChainReader;
  readonly queue: TransactionQueue;
  readonly driver: Pick<ClusterDriver, "onHint">;
  readonly chain: ChainView;
  readonly cluster: ClusterView;
  readonly journal: Pick<LeaseJournal, "live">;
  readonly steps: LeaseReconciler;
  readonly waiting: Pick<WaitingPods, "look">;
  readonly metrics: Metrics;
  readonly health: Health;
  readonly clock: Clock;
  readonly log: OracleLog;
  /** Interval between two reads of the chain, in milliseconds. */
  readonly pollMs: number;
}

/** The chain is polled at these shorter intervals while a consumer is waiting, or while a transaction is pending. */
const FAST_POLL_INTERVAL_MS = 200;
const PENDING_TX_POLL_INTERVAL_MS = 1_000;
/** Each poll reads and plans every lease, so the fast polling interval is at least this long per lease. */
const POLL_MS_PER_LEASE = 8;
/** How long fast polling lasts after a call of `hurry`. */
const FAST_POLL_DURATION_MS = 15_000;
/**
 * Once in this many polling intervals, the node scans for orders that it has no record of. An idle node reads the chain
 * only then.
 */
const SLOW_POLL_FACTOR = 6;

/** Polls the chain and the cluster, and starts each lease's next action. Change notifications from the cluster wake it early. */
export class LeaseLoop {
  private readonly deps: LeaseLoopDeps;
  private lookAt = 0;
  private hurryUntil = 0;
  private calmAt = 0;
  private woken = new AbortController();
  private waiting: Promise<void> | undefined;
  private polling: Promise<void> | undefined;

  constructor(deps: LeaseLoopDeps) {
    this.deps = deps;
  }

  /** Reads the cluster and plans again. */
  wake(): void {
    this.deps.cluster.changed();
    this.woken.abort(null);
  }

  /** Reads the chain at once, and more often for some seconds, because a consumer is waiting. */
  hurry(): void {
    this.hurryUntil = this.deps.clock.now() + FAST_POLL_DURATION_MS;
    this.lookAt = 0;
    this.woken.abort(null);
  }

  async run(signal: AbortSignal): Promise<void> {
    const { driver, steps, clock } = this.deps;
    const offHint = driver.onHint(() => this.wake());
    try {
      while (!signal.aborted) {
        this.woken = new AbortController(); // reset this first, so that a change during this pass triggers another
        await this.tick(signal).catch((error: unknown) => this.failed(error, signal));
        const pause = Math.max(0, this.lookAt - clock.now());
        await clock.sleep(pause, AbortSignal.any([signal, this.woken.signal]));
      }
    } finally {
      offHint();
      await Promise.all([steps.settled(), this.waiting, this.polling]);
    }
  }

  private async tick(signal: AbortSignal): Promise<void> {
    const { chain, cluster, steps, journal, clock, pollMs } = this.deps;
    const isTime = clock.now() >= this.lookAt;
    const isCalmTime = isTime && clock.now() >= this.calmAt;
    if (isTime) this.lookAt = clock.now() + this.pause();
    if (isCalmTime) this.calmAt = clock.now() + SLOW_POLL_FACTOR * pollMs;
    const isDue = isCalmTime || (isTime && !this.isIdle());
    await Promise.all([isDue ? chain.look() : undefined, cluster.look(signal)]);
    this.show();
    steps.round(journal.live(), signal);
    this.lookAtWaiting(signal);
    if (!isDue) return;
    this.pollTransactions(signal);
    steps.meetStrangers(await chain.strangers(isCalmTime));
  }

  /** Reconciles the pods of leases that are not ordered yet. Call it after `steps.round`, which records new orders. */
  private lookAtWaiting(signal: AbortSignal): void {
    this.waiting ??= this.deps.waiting
      .look(signal)
      .catch((error: unknown) => this.failed(error, signal))
      .finally(() => {
        this.waiting = undefined;
      });
  }

  /** Polls the transaction queue in the background, because it may first have to send the claims of all leases. */
  private pollTransactions(signal: AbortSignal): void {
    this.polling ??= this.deps.queue
      .poll()
      .catch((error: unknown) => this.failed(error, signal))
      .finally(() => {
        this.polling = undefined;
      });
  }

  private isIdle(): boolean {
    const { chain, queue, reader } = this.deps;
    return chain.isEmpty && queue.pending === 0 && reader.answers.length > 0;
  }

  private pause(): number {
    const { clock, queue, journal, pollMs } = this.deps;
    if (clock.now() < this.hurryUntil)
      return Math.min(pollMs, Math.max(FAST_POLL_INTERVAL_MS, POLL_MS_PER_LEASE * journal.live().length));
    return queue.pending > 0 ? Math.min(pollMs, PENDING_TX_POLL_INTERVAL_MS) : pollMs;
  }

  private show(): void {
    const { reader, cluster, journal, health, metrics } = this.deps;
    health.isChainReadable = reader.answers.length > 0;
    health.isClusterReachable = cluster.leases !== undefined;
    health.isTokenRefused = cluster.isTokenRefused;
    metrics.readable.set(health.isChainReadable ? 1 : 0);
    metrics.clusterReachable.set(health.isClusterReachable ? 1 : 0);
    metrics.leases.set(journal.live().length);
    if (reader.head !== undefined) metrics.headBlock.set(reader.head.number);
  }

  private failed(error: unknown, signal: AbortSignal): void {
    if (signal.aborted) return;
    this.deps.health.note(error);
    this.deps.log.warn({ error: errorFields(error) }, "look-failed");
  }
}
