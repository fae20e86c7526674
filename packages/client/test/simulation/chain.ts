import {
  costOf,
  type Extension,
  leaseResultDigest,
  MIN_SECONDS,
  type Order,
  type Quote,
  worth,
} from "@dekuper/protocol";
import { type Address, type Hex, zeroHash } from "viem";
import { endedLeaseFields, openLeaseFields, type RunSummary, summarizeLeases } from "../../src/chain/runs.ts";
import type { Program } from "./program.ts";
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
  /** The digests of the results that its last transaction lists. */
  results?: readonly Hex[];
}

/** A transaction. `objection` names the contract's error, if it would revert now. */
export interface Call {
  readonly what: "the order" | "the stop" | "the extension" | "a transfer" | "an entry" | "coin";
  objection(): string | undefined;
  apply(): void;
  /** Set for the transactions of a stop, which a dropped block can take back. */
  undo?(): void;
}

const BLOCK_MS = 4_000;

export interface ChainObserver {
  onOrdered(lease: Lease): void;
  onExtended(lease: Lease): void;
}

/** Returns what a lease costs if nothing ends it sooner. */
export const costOfLease = ({ ratePerHour, orderedAt, endsAt }: Lease): bigint =>
  worth(ratePerHour, orderedAt, endsAt);

const add = (balances: Map<Address, bigint>, account: Address, amount: bigint): unknown =>
  balances.set(account, (balances.get(account) ?? 0n) + amount);

/** A model of TaskRegistry and PaymentEscrow. */
export class Chain {
  readonly leases = new Map<Hex, Lease>();
  /** The process that has sent each order. */
  readonly senders = new Map<Hex, Program>();
  /** Deposits less withdrawals, and the tokens in wallets, by account. */
  readonly deposits = new Map<Address, bigint>();
  readonly tokens = new Map<Address, bigint>();
  /** The lists in the token's state, by their keys. */
  readonly lists = new Map<Address, readonly bigint[]>();
  /** Unix time until which the user's RPC does not answer. */
  outageUntil = 0;
  /** Unix time until which the token is paused, or refuses an account. */
  pausedUntil = 0;
  readonly blacklistedUntil = new Map<Address, number>();
  /** The accounts whose gas is gone, and the addresses that were sent coin. */
  readonly withoutGas = new Set<Address>();
  readonly withCoin = new Set<Address>();
  /** The number of blocks with a stop's transaction that the chain is going to drop. */
  blocksToDrop = 0;
  observer: ChainObserver | undefined;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  get height(): bigint {
    return BigInt(Math.floor(this.#world.clock.now() / BLOCK_MS));
  }

  /** Applies a transaction. If its block is dropped, it is gone when the next one appears, and nobody mines it again. */
  mine(call: Call): void {
    const world = this.#world;
    call.apply();
    if (call.undo === undefined || this.blocksToDrop === 0) return;
    this.blocksToDrop--;
    world.clock.after(BLOCK_MS - 1 - (world.clock.now() % BLOCK_MS), () => {
      world.note(`the chain drops the block with ${call.what}`, `dropped ${call.what}`);
      call.undo?.();
    });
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
    let before: Pick<Lease, "stage" | "endsAt"> | undefined;
    return {
      what: "the stop",
      undo: () => {
        const lease = this.leases.get(taskId);
        if (lease?.stage === "stopped") Object.assign(lease, before);
      },
      objection: () => (this.leases.get(taskId)?.consumer === consumer ? undefined : "NotConsumer"),
      apply: () => {
        const lease = this.leases.get(taskId) as Lease;
        if (lease.stage === "over") return;
        if (lease.stage === "running") before = { stage: lease.stage, endsAt: lease.endsAt };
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

  withdraw(amount: bigint, from: Address, to: Address): Call {
    return {
      what: "a transfer",
      objection: () => (this.free(from) < amount ? "InsufficientBalance" : this.#refusalOf(to)),
      apply: () => [add(this.deposits, from, -amount), add(this.tokens, to, amount)],
    };
  }

  deposit(amount: bigint, from: Address, to: Address): Call {
    return {
      what: "a transfer",
      objection: () =>
        (this.tokens.get(from) ?? 0n) < amount ? "InsufficientBalance" : this.#refusalOf(from),
      apply: () => [add(this.tokens, from, -amount), add(this.deposits, to, amount)],
    };
  }

  sendCoin(to: Address): Call {
    let isNew = false;
    return {
      what: "coin",
      objection: () => undefined,
      apply: () => {
        isNew = !this.withCoin.has(to);
        this.withCoin.add(to);
        this.withoutGas.delete(to);
      },
      undo: () => isNew && this.withCoin.delete(to),
    };
  }

  #refusalOf(wallet: Address): string | undefined {
    const { now } = this.#world;
    if (now < this.pausedUntil) return "Paused";
    return now < (this.blacklistedUntil.get(wallet) ?? 0) ? "Blacklisted" : undefined;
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
  complete(lease: Lease, results: readonly Hex[] = []): void {
    const [first, ...later] = results;
    const result = first === undefined ? zeroHash : leaseResultDigest([first, ...later]);
    const least = result === zeroHash && lease.stage === "running" ? 0 : lease.orderedAt + MIN_SECONDS;
    lease.endsAt = Math.min(lease.endsAt, Math.max(this.#world.now, least));
    [lease.stage, lease.result, lease.results] = ["over", result, results];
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
