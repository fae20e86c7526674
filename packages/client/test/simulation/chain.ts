import { costOf, type Extension, MIN_SECONDS, type Order, type Quote, worth } from "@dekuper/protocol";
import { type Address, type Hex, zeroHash } from "viem";
import { endedLeaseFields, openLeaseFields, type RunSummary, summarizeLeases } from "../../src/chain/runs.ts";
import { short, type World } from "./world.ts";

/** An order and its only lease, which is prepaid as a whole. Times are Unix times. */
export interface Lease {
  readonly taskId: Hex;
  readonly consumer: Address;
  readonly order: Order;
  readonly node: Address;
  readonly ratePerHour: bigint;
  readonly orderedAt: number;
  endsAt: number;
  extendedSeconds: number;
  stage: "running" | "stopped" | "over";
  result?: Hex;
}

/** A transaction. `objection` names the contract's error, if it would revert now. */
export interface Call {
  readonly what: "the order" | "the stop" | "the extension" | "a transfer" | "an entry";
  objection(): string | undefined;
  apply(): void;
}

export interface ChainObserver {
  onOrdered(lease: Lease): void;
  onExtended(lease: Lease): void;
}

/** Returns what a lease costs if nothing ends it sooner. */
export const costOfLease = ({ ratePerHour, orderedAt, endsAt }: Lease): bigint =>
  worth(ratePerHour, orderedAt, endsAt);

/** A model of TaskRegistry and PaymentEscrow. */
export class Chain {
  readonly leases = new Map<Hex, Lease>();
  /** Deposits less withdrawals, and the tokens in wallets, by account. */
  readonly deposits = new Map<Address, bigint>();
  readonly tokens = new Map<Address, bigint>();
  /** The lists in the token's state, by their keys. */
  readonly lists = new Map<Address, readonly bigint[]>();
  /** Unix time until which the user's RPC does not answer. */
  outageUntil = 0;
  observer: ChainObserver | undefined;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  free(account: Address): bigint {
    let free = this.deposits.get(account) ?? 0n;
    for (const lease of this.leases.values()) if (lease.consumer === account) free -= costOfLease(lease);
    return free > 0n ? free : 0n;
  }

  /** Tells whether a lease's clock runs, and nobody has stopped it. */
  isPaid({ stage, endsAt }: Lease): boolean {
    return stage === "running" && endsAt > this.#world.now;
  }

  order(taskId: Hex, consumer: Address, order: Order, { ratePerHour, expiry, r: node }: Quote): Call {
    return {
      what: "the order",
      objection: () => {
        if (this.leases.has(taskId)) return "TaskExists";
        if (this.#world.now > expiry) return "QuoteExpired";
        return this.free(consumer) < costOf(ratePerHour, order.duration) ? "InsufficientBalance" : undefined;
      },
      apply: () => {
        const { now } = this.#world;
        const times = { orderedAt: now, endsAt: now + order.duration, extendedSeconds: 0 };
        const lease: Lease = { taskId, consumer, order, node, ratePerHour, ...times, stage: "running" };
        this.leases.set(taskId, lease);
        this.#world.note(`the chain mines order ${short(taskId)} for ${order.duration} s`);
        this.observer?.onOrdered(lease);
      },
    };
  }

  stop(taskId: Hex, consumer: Address): Call {
    return {
      what: "the stop",
      objection: () => (this.leases.get(taskId)?.consumer === consumer ? undefined : "NotConsumer"),
      apply: () => {
        const lease = this.leases.get(taskId) as Lease;
        if (lease.stage === "over") return;
        lease.endsAt = Math.min(lease.endsAt, Math.max(this.#world.now, lease.orderedAt + MIN_SECONDS));
        lease.stage = "stopped";
        this.#world.note(`the chain stops lease ${short(taskId)}`);
      },
    };
  }

  extend(taskId: Hex, consumer: Address, { endsAt, expiry }: Extension): Call {
    return {
      what: "the extension",
      objection: () => {
        const lease = this.leases.get(taskId);
        if (lease?.consumer !== consumer) return "NotConsumer";
        if (!this.isPaid(lease)) return "LeaseNotRunning";
        if (this.#world.now > expiry) return "QuoteExpired";
        return endsAt <= lease.endsAt ? "NotLonger" : undefined;
      },
      apply: () => {
        const lease = this.leases.get(taskId) as Lease;
        this.#world.note(`the chain extends lease ${short(taskId)} by ${endsAt - lease.endsAt} s`);
        lease.extendedSeconds += endsAt - lease.endsAt;
        lease.endsAt = endsAt;
        this.observer?.onExtended(lease);
      },
    };
  }

  /** Moves an amount from one book and account to another. */
  transfer(amount: bigint, from: Address, to?: Address): Call {
    const [source, target] = to === undefined ? [this.deposits, this.tokens] : [this.tokens, this.deposits];
    const has = () => (to === undefined ? this.free(from) : (this.tokens.get(from) ?? 0n));
    return {
      what: "a transfer",
      objection: () => (has() < amount ? "InsufficientBalance" : undefined),
      apply: () => {
        source.set(from, (source.get(from) ?? 0n) - amount);
        target.set(to ?? from, (target.get(to ?? from) ?? 0n) + amount);
      },
    };
  }

  /** A permit that makes a list longer. */
  append(list: Address, position: number, value: bigint): Call {
    const entries = () => this.lists.get(list) ?? [];
    return {
      what: "an entry",
      objection: () => (entries().length === position ? undefined : "InvalidSigner"),
      apply: () => void this.lists.set(list, [...entries(), value]),
    };
  }

  /** A node's last transaction. */
  complete(lease: Lease, result: Hex = zeroHash): void {
    const least = result === zeroHash && lease.stage === "running" ? 0 : lease.orderedAt + MIN_SECONDS;
    lease.endsAt = Math.min(lease.endsAt, Math.max(this.#world.now, least));
    [lease.stage, lease.result] = ["over", result];
    this.#world.note(`the chain completes lease ${short(lease.taskId)}`);
  }

  summaryOf(lease: Lease): RunSummary {
    const { taskId, consumer, order, node, ratePerHour, orderedAt, endsAt, extendedSeconds, result } = lease;
    const state =
      result === undefined
        ? {
            paid: 0n,
            ...openLeaseFields(
              { ratePerHour, paidUntil: orderedAt, fundedUntil: endsAt, endsAt },
              this.#world.now,
            ),
          }
        : { paid: costOfLease(lease), ...endedLeaseFields(endsAt, result) };
    const own = {
      taskId,
      index: 0,
      node,
      ratePerHour,
      extendedSeconds: extendedSeconds || undefined,
      ...state,
    };
    return { taskId, consumer, order, orderedAt, ...summarizeLeases([own]) };
  }
}
