import { MIN_SECONDS, worth } from "@dekuper/protocol";
import * as fc from "fast-check";
import { type Hex, zeroHash } from "viem";
import type { MarketEvent } from "../../src/chain/events.ts";
import { address } from "../builders.ts";

/** Consumers and owners of nodes at once; the last one receives the fees. */
export const accounts = [address(1), address(2), address(3)] as const;
export const feeRecipient = accounts[2];
const PREPAID = 3_600;
const DURATION = 10_000;

interface Lease {
  readonly taskId: Hex;
  readonly consumer: number;
  readonly payee: number;
  readonly rate: bigint;
  readonly startedAt: number;
  paidUntil: number;
  fundedUntil: number;
  endsAt: number;
}

/** Numbers that choose the next step; amounts are cut to what the books allow. */
type Step = readonly [what: number, who: number, other: number, amount: bigint, seconds: number];

/** The events of the contracts, and the resulting money of an account. */
export interface MarketHistory {
  readonly events: readonly MarketEvent[];
  moneyOf(account: number): bigint;
}

export const histories: fc.Arbitrary<MarketHistory> = fc
  .array(fc.tuple(fc.nat(6), fc.nat(2), fc.nat(2), fc.bigInt(1n, 9_999_999n), fc.nat(9_000)), {
    minLength: 1,
    maxLength: 80,
    size: "max",
  })
  .map(play);

/** A second implementation of the rules of TaskRegistry and PaymentEscrow, which keeps free and prepaid money apart. */
function play(steps: readonly Step[]): MarketHistory {
  const free: [bigint, bigint, bigint] = [0n, 0n, 0n];
  const leases: Lease[] = [];
  const events: MarketEvent[] = [];
  let now = 1_700_000_000;
  const emit = (name: MarketEvent["name"], args: object) =>
    events.push({
      name,
      args,
      time: now,
      block: BigInt(now),
      transaction: zeroHash,
    } as unknown as MarketEvent);
  const account = (who: number) => accounts[who] ?? feeRecipient;
  const move = (who: number, amount: bigint) => {
    free[who] = (free[who] ?? 0n) + amount;
  };
  const pay = (lease: Lease, until: number) => {
    const amount = worth(lease.rate, lease.paidUntil, until);
    const fee = amount / 100n;
    const { taskId, payee, paidUntil: from } = lease;
    const times = { from: BigInt(from), until: BigInt(until) };
    emit("LeasePaid", { taskId, node: address(9), payee: account(payee), index: 0n, ...times, amount, fee });
    move(payee, amount - fee);
    move(2, fee);
  };

  for (const [what, who, other, amount, seconds] of steps) {
    now += seconds;
    const lease = leases[(who * 3 + other) % Math.max(1, leases.length)];
    const balance = free[who] ?? 0n;
    if (what === 0) {
      move(who, amount);
      emit("Deposited", { account: account(who), from: account(other), amount });
    } else if (what === 1) {
      const taken = amount < balance ? amount : balance;
      move(who, -taken);
      emit("Withdrawn", { account: account(who), to: account(other), amount: taken });
    } else if (what === 2) {
      const taskId: Hex = `0x${events.length.toString(16).padStart(64, "0")}`;
      const prepaid = worth(amount, now, now + PREPAID);
      if (prepaid > balance) continue;
      move(who, -prepaid);
      const times = { startedAt: now, paidUntil: now, fundedUntil: now + PREPAID, endsAt: now + DURATION };
      leases.push({ taskId, consumer: who, payee: other, rate: amount, ...times });
      emit("TaskCreated", { taskId, consumer: account(who), order: {} });
      emit("LeaseStarted", {
        taskId,
        node: address(9),
        payee: account(other),
        index: 0n,
        ratePerHour: amount,
      });
    } else if (lease !== undefined && (what === 3 || what === 4)) {
      pay(lease, Math.min(now, lease.fundedUntil));
      lease.paidUntil = now;
      lease.fundedUntil = Math.max(now, lease.fundedUntil);
      const available = free[lease.consumer] ?? 0n;
      let to = Math.max(lease.fundedUntil, Math.min(now + PREPAID, lease.endsAt));
      if (worth(lease.rate, lease.fundedUntil, to) > available)
        to = lease.fundedUntil + Number((available * 3_600n) / lease.rate);
      move(lease.consumer, -worth(lease.rate, lease.fundedUntil, to));
      lease.fundedUntil = to;
    } else if (lease !== undefined && what === 5) {
      const until = Math.min(Math.max(now, lease.startedAt + MIN_SECONDS), lease.fundedUntil);
      pay(lease, until);
      move(lease.consumer, worth(lease.rate, until, lease.fundedUntil));
      leases.splice(leases.indexOf(lease), 1);
    } else if (lease !== undefined) {
      const endsAt = Math.min(Math.max(now, lease.startedAt + MIN_SECONDS), lease.fundedUntil);
      move(lease.consumer, worth(lease.rate, endsAt, lease.fundedUntil));
      [lease.fundedUntil, lease.endsAt] = [endsAt, endsAt];
      emit("LeaseStopped", { taskId: lease.taskId, node: address(9), index: 0n, endsAt: BigInt(endsAt) });
    }
  }
  const prepaidOf = (who: number) =>
    leases
      .filter(({ consumer }) => consumer === who)
      .reduce((sum, { rate, paidUntil, fundedUntil }) => sum + worth(rate, paidUntil, fundedUntil), 0n);
  return { events, moneyOf: (who) => (free[who] ?? 0n) + prepaidOf(who) };
}
