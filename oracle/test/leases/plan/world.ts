import type { ActiveLease, ChainLease } from "../../../src/chain/leases.ts";
import type { ClusterFacts, JournalFacts, LeaseFacts } from "../../../src/leases/plan/facts.ts";
import { planLease } from "../../../src/leases/plan/lease.ts";
import { isClaimDue } from "../../../src/leases/plan/money.ts";
import type { LeaseAction } from "../../../src/leases/plan/plan.ts";
import type { LeaseMilestone, SignedResult } from "../../../src/storage/journal/leases.ts";
import { aCheckpoint, aNode, aRecord, hired, T0 } from "./builders.ts";
import { type Mishap, PlannedCluster } from "./cluster.ts";

/** What may go wrong in one second. Crashes come before or after an action has had its effect, always before it is journalled. */
export type Fault = "none" | "crash-before" | "crash-after" | "chain-away" | "cluster-away" | "reorg";
/** What others may do in one second. */
export type Event = "stop" | "stop-on-chain" | "deposit" | Mishap;

const ORDER = { ...aRecord().order, duration: 800, prepaid: 120 };
/** Seconds until a transaction can no longer be taken back: longer than any reorg. */
const REORG = 12;

interface Chain {
  readonly lease: ActiveLease | "over";
  /** The consumer's free balance, in seconds of the lease. */
  readonly free: number;
  readonly paid: number;
  readonly result?: unknown;
}

/**
 * A chain of one block a second, a cluster and a daemon that may die at any point: its journal is kept, everything else is
 * looked at again. The contract's rules are written down here a second time.
 */
export class World {
  now = T0;
  readonly cluster = new PlannedCluster();
  readonly results = new Set<unknown>();
  isDone = false;
  record: JournalFacts = aRecord({ order: ORDER, hiredAt: T0 });
  private blocks: Chain[];
  private known: ActiveLease | undefined;
  private queue: { action: "claim" | "complete"; result: unknown } | undefined;

  constructor(free = 10_000) {
    const lease = hired({ fundedUntil: T0 + ORDER.prepaid, endsAt: T0 + ORDER.duration });
    this.blocks = [{ lease, free: free - ORDER.prepaid, paid: 0 }];
  }

  get chain(): Chain {
    return this.blocks.at(-1) as Chain;
  }

  tick(fault: Fault, event?: Event): void {
    this.now++;
    const depth = fault === "reorg" ? Math.min(REORG, this.blocks.length - 1) : 0;
    // What a reorg takes back is mined again at once; the queue sees to that.
    const before = this.blocks.at(-1 - depth) as Chain;
    const isTakenBack = before.lease !== this.chain.lease && this.chain.lease === "over";
    this.blocks.push(isTakenBack ? { ...before, paid: before.paid } : this.chain);
    if (event !== undefined) this.happen(event);
    const checkpoint = this.cluster.pass(this.now);
    if (checkpoint !== undefined)
      this.record = { ...this.record, checkpoint: aCheckpoint(`${10 + checkpoint}`) };
    if (fault !== "chain-away") this.mine();
    if (!this.isDone) this.daemon(fault);
  }

  private daemon(fault: Fault): void {
    const facts = this.look(fault);
    if (isClaimDue(facts, this.now)) this.queue ??= { action: "claim", result: undefined };
    const plan = planLease(facts, this.now);
    if (plan.kind === "done") this.isDone = true;
    if (plan.kind !== "act" || fault === "crash-before") return;
    const journalled = this.take(plan.action);
    if (fault === "crash-after") this.known = undefined;
    else this.record = { ...this.record, ...journalled };
  }

  /** Does what the action does outside the daemon. Returns what is journalled after it. */
  private take(action: LeaseAction): Partial<JournalFacts> {
    const { record, cluster, now } = this;
    const steps = (...taken: LeaseMilestone[]) => new Set([...record.steps, ...taken]);
    switch (action.kind) {
      case "prepare":
        cluster.prepare(now);
        return {};
      case "run":
        cluster.run(record.attempt, record.resume !== undefined, now);
        return { steps: steps("started"), attemptAt: now };
      case "stop":
        cluster.end(143, now);
        return { stopCause: record.stopCause ?? action.cause, stopSentAt: now };
      case "save":
        return { savedAttempt: record.attempt };
      case "restart":
        return this.restarted();
      case "seal":
        return { result: record.result ?? ({ sealedAt: now } as unknown as SignedResult) };
      case "leave":
        return { left: action.left };
      case "complete":
        this.queue = { action: "complete", result: record.result };
        return { steps: steps("completed") };
      default:
        cluster.tearDown();
        return (record.result ?? record.left) ? { steps: steps("torn_down") } : {};
    }
  }

  private restarted(): Partial<JournalFacts> {
    const { record, now } = this;
    const { checkpoint, resume, attemptAt = now } = record;
    const isFruitful = checkpoint !== undefined && checkpoint.digest !== resume && now - attemptAt >= 60;
    return {
      steps: new Set<LeaseMilestone>(["hired"]),
      attempt: record.attempt + 1,
      restartedAt: now,
      strikes: isFruitful ? 0 : record.strikes + 1,
      ...(checkpoint === undefined ? {} : { resume: checkpoint.digest }),
    };
  }

  /** The contract takes the transaction that waits. */
  private mine(): void {
    const { queue, chain, now } = this;
    this.queue = undefined;
    if (queue === undefined || typeof chain.lease === "string") return;
    const { paidUntil, fundedUntil, endsAt } = chain.lease;
    const paid = chain.paid + Math.max(0, Math.min(now, fundedUntil) - paidUntil);
    if (queue.action === "complete") {
      this.results.add(queue.result);
      this.replace({ lease: "over", free: chain.free, paid, result: queue.result });
      return;
    }
    const from = Math.max(now, fundedUntil);
    const locked = Math.max(0, Math.min(Math.min(now + ORDER.prepaid, endsAt) - from, chain.free));
    const lease = { ...chain.lease, paidUntil: now, fundedUntil: from + locked };
    this.replace({ ...chain, lease, paid, free: chain.free - locked });
  }

  private happen(event: Event): void {
    const { lease } = this.chain;
    if (event === "stop" && !this.isDone) this.record = { ...this.record, stopCause: "consumer" };
    if (event === "deposit") this.replace({ ...this.chain, free: this.chain.free + 500 });
    if (event === "lose-worker" || event === "lose-all" || event === "fail")
      this.cluster.happen(event, this.now);
    if (event === "stop-on-chain" && typeof lease !== "string" && lease.endsAt > this.now) {
      const endsAt = Math.min(lease.fundedUntil, Math.max(this.now, T0 + 60));
      this.replace({ ...this.chain, lease: { ...lease, endsAt, fundedUntil: endsAt } });
    }
  }

  private look(fault: Fault): LeaseFacts {
    const { lease } = this.chain;
    const shown: ChainLease = lease === "over" ? { kind: "over" } : lease;
    const chain: ChainLease = fault === "chain-away" ? { kind: "unknown" } : shown;
    if (chain.kind === "hired") this.known = chain;
    const node = aNode({
      isClaiming: this.queue?.action === "claim",
      isCompleting: this.queue?.action === "complete",
    });
    const cluster: ClusterFacts =
      fault === "cluster-away" ? { isReachable: false } : this.cluster.look(this.now);
    return { chain, terms: this.known, record: this.record, cluster, node };
  }

  private replace(state: Chain): void {
    this.blocks[this.blocks.length - 1] = state;
  }
}
