import { type Address, type Hex, isAddressEqual } from "viem";
import type { MarketEvent, MoneyEvent } from "./events.ts";
import type { RunSummary } from "./runs.ts";

/** A range of Unix times that includes `from` and excludes `until`. The defaults are the beginning and now. */
export interface Period {
  readonly from?: number | undefined;
  readonly until?: number | undefined;
}

interface LineBase {
  /** Unix time. */
  readonly time: number;
  readonly block: bigint;
  readonly transaction: Hex;
  /** Change of the account's money, in token base units. Negative if money left the account. */
  readonly change: bigint;
  /** The account's balance after this line, including prepaid money. */
  readonly balance: bigint;
}

/** A payment for some seconds of a lease, from the point of view of one account. */
export interface PaymentLine extends LineBase {
  /** `spent`: by the consumer. `earned`: by the node's owner. `fee`: received by the fee's recipient. */
  readonly kind: "spent" | "earned" | "fee";
  readonly taskId: Hex;
  readonly index: number;
  readonly consumer: Address;
  readonly node: Address;
  readonly payee: Address;
  /** Start of the period that was paid for. Like `until`, it is a Unix time. */
  readonly from: number;
  readonly until: number;
  readonly seconds: number;
  readonly ratePerHour: bigint;
  /** What the consumer paid, including `fee`. */
  readonly amount: bigint;
  readonly fee: bigint;
}

export interface TransferLine extends LineBase {
  readonly kind: "deposited" | "withdrawn";
  /** The sender of a deposit, or the recipient of a withdrawal. */
  readonly party: Address;
  /** The escrow has no transfers, so a key withdraws to itself, and then deposits for this other account. */
  readonly forwardedTo?: Address;
}

export type StatementLine = PaymentLine | TransferLine;

/** Everything that changed an account's money in a period, oldest first. Amounts in token base units. */
export interface Statement {
  readonly account: Address;
  readonly period: Period;
  /** The balance before the first line. Like `closing`, the balance after the last line, it includes prepaid money. */
  readonly opening: bigint;
  readonly closing: bigint;
  readonly lines: readonly StatementLine[];
  /** The sum of the changes of each kind. `spent` and `withdrawn` are negative or zero. */
  readonly totals: Readonly<Record<StatementLine["kind"], bigint>>;
}

type Entry = Omit<PaymentLine, "balance"> | Omit<TransferLine, "balance">;

/** The account that a statement is for, and the information that its events do not contain. */
export interface StatementContext {
  readonly account: Address;
  /** Who receives the fee after the last event. */
  readonly feeRecipient: Address;
  readonly period?: Period | undefined;
  /** The account's balance after the last event. If omitted, the events must cover the account's entire history. */
  readonly balance?: bigint | undefined;
  /** The runs whose orders are not among the events. */
  readonly runs?: readonly RunSummary[] | undefined;
}

/**
 * Creates an account's statement from its events, oldest first. Locked money does not appear, because it belongs to the
 * account until a node is paid.
 */
export function makeStatement(events: readonly MarketEvent[], of: StatementContext): Statement {
  const { account, period = {} } = of;
  const entries = [...entriesOf(events, of)];
  const totals = { deposited: 0n, withdrawn: 0n, spent: 0n, earned: 0n, fee: 0n };
  const lines: StatementLine[] = [];
  let balance = of.balance === undefined ? 0n : entries.reduce((sum, { change }) => sum - change, of.balance);
  let opening = balance;
  for (const entry of entries) {
    if (entry.time >= (period.until ?? Number.POSITIVE_INFINITY)) break;
    balance += entry.change;
    if (entry.time < (period.from ?? 0)) {
      opening = balance;
      continue;
    }
    totals[entry.kind] += entry.change;
    lines.push({ ...entry, balance });
  }
  return { account, period, opening, closing: balance, lines, totals };
}

export const isWithdrawalToSelf = (event: MarketEvent, account: Address): boolean =>
  event.name === "Withdrawn" &&
  isAddressEqual(event.args.account, account) &&
  event.args.to === event.args.account;

/** Finds the other accounts that got what a key had withdrawn to itself. A deposit uses up the latest such withdrawals. */
function forwardsOf(events: readonly MarketEvent[], account: Address): Map<MarketEvent, Address> {
  const forwards = new Map<MarketEvent, Address>();
  const inWallet: MoneyEvent[] = [];
  for (const event of events) {
    if (isWithdrawalToSelf(event, account)) inWallet.push(event as MoneyEvent);
    if (event.name !== "Deposited" || !isAddressEqual(event.args.from, account)) continue;
    let rest = event.args.amount;
    for (let last = inWallet.at(-1); last !== undefined && last.args.amount <= rest; last = inWallet.at(-1)) {
      rest -= last.args.amount;
      inWallet.pop();
      if (!isAddressEqual(event.args.account, account)) forwards.set(last, event.args.account);
    }
  }
  return forwards;
}

function* entriesOf(
  events: readonly MarketEvent[],
  { account, feeRecipient: lastRecipient, runs = [] }: StatementContext,
): Generator<Entry, void, void> {
  const consumers = new Map(runs.map(({ taskId, consumer }) => [taskId, consumer]));
  const leases = runs.flatMap((run) => run.leases);
  const rates = new Map(leases.map(({ taskId, index, ratePerHour }) => [`${taskId}/${index}`, ratePerHour]));
  let feeRecipient = events.find((event) => event.name === "FeeRecipientChanged")?.args.from ?? lastRecipient;
  for (const { name, args } of events) {
    if (name === "TaskCreated") consumers.set(args.taskId, args.consumer);
    if (name === "LeaseStarted") rates.set(`${args.taskId}/${args.index}`, args.ratePerHour);
  }
  const isOwn = (address: Address | undefined) => address !== undefined && isAddressEqual(address, account);
  const forwards = forwardsOf(events, account);
  for (const event of events) {
    const { time, block, transaction } = event;
    const place = { time, block, transaction };
    if (event.name === "FeeRecipientChanged") feeRecipient = event.args.to;
    // A deposit may have contained only coin for gas.
    if ("amount" in event.args && event.args.amount === 0n) continue;
    if (event.name === "Deposited" && isOwn(event.args.account))
      yield { ...place, kind: "deposited", change: event.args.amount, party: event.args.from };
    if (event.name === "Withdrawn" && isOwn(event.args.account)) {
      const { amount, to } = event.args;
      const forwardedTo = forwards.get(event);
      yield { ...place, kind: "withdrawn", change: -amount, party: to, ...(forwardedTo && { forwardedTo }) };
    }
    if (event.name !== "LeasePaid") continue;
    const { taskId, index, node, payee, amount, fee } = event.args;
    const [from, until] = [Number(event.args.from), Number(event.args.until)];
    if (from === until) continue;
    const consumer = consumers.get(taskId);
    const ratePerHour = rates.get(`${taskId}/${index}`) ?? 0n;
    const pay = {
      ...place,
      taskId,
      index: Number(index),
      consumer: consumer ?? "0x",
      node,
      payee,
      from,
      until,
      seconds: until - from,
      ratePerHour,
      amount,
      fee,
    };
    if (isOwn(consumer)) yield { ...pay, kind: "spent", change: -amount };
    if (isOwn(payee)) yield { ...pay, kind: "earned", change: amount - fee };
    if (fee > 0n && isOwn(feeRecipient)) yield { ...pay, kind: "fee", change: fee };
  }
}
