/** The explorer's wording, which the command and the app share. */

import {
  CLAIM_SECONDS,
  formatAmount,
  formatSeconds,
  MIN_SECONDS,
  type Token,
  worth,
} from "@dekuper/protocol";
import { formatUnits } from "viem";
import type { Bill } from "./bill.ts";
import type { Coverage } from "./log-pages.ts";
import type { PublicTask } from "./state.ts";
import type { Refund, TaskStep } from "./timeline.ts";
import type { TrackRecord } from "./track-record.ts";

export const TRACK_RECORD_CAVEAT =
  "A node can rent itself, and the chain does not say whose fault a missing result was.";

const formatCount = (count: number): string => count.toLocaleString("en");

export const formatFee = (feeBps: number): string => `${feeBps / 100}%`;

export type TaskStateLabel = "Running" | "Awaiting result" | "Result recorded" | "No result";

/** Names a task's state. A lease whose node has stopped claiming is not running, although the contract keeps it open. */
export function describeTaskState({ leases, readAt }: PublicTask): TaskStateLabel {
  if (leases.some(({ state, fundedUntil = 0 }) => state === "running" && fundedUntil > readAt))
    return "Running";
  if (leases.some(({ fundedUntil = 0 }) => readAt <= fundedUntil + CLAIM_SECONDS)) return "Awaiting result";
  return leases.every(({ state }) => state === "completed") ? "Result recorded" : "No result";
}

/** Names a period that ends now, as in `the last 30 days`. */
export function describePeriod({ from, until }: Coverage): string {
  const days = Math.floor((until - from) / 86_400);
  return `the last ${days >= 2 ? `${days} days` : formatSeconds(Math.max(1, until - from))}`;
}

/** Says why a period that ends now is shorter than requested. Returns undefined if it is not. */
export function describeMissingHistory(coverage: Coverage): string | undefined {
  return {
    complete: undefined,
    partial: `Only ${describePeriod(coverage)} of history could be read at once.`,
    pruned: `This RPC has no history before ${describePeriod(coverage)}.`,
    none: "This RPC has no history.",
  }[coverage.extent];
}

/** Says what a task's timeline lacks. Returns undefined if it is complete. */
export function describeMissingSteps({ from, until, extent }: Coverage): string | undefined {
  const shown = `Transactions are shown for the task's first ${formatSeconds(until - from)}`;
  return {
    complete: undefined,
    partial: `${shown}.`,
    pruned: `${shown}. This RPC does not serve the rest.`,
    none: "This RPC has no history for this task, so its transactions are unknown.",
  }[extent];
}

/** Returns a phrase such as `41 completed, 3 stopped, 1 abandoned in the last 30 days`. */
export function describeTrackRecord(record: TrackRecord, coverage: Coverage): string {
  if (coverage.extent === "none") return "unknown, because this RPC has no history";
  const outcomes = ["completed", "stopped", "abandoned"] as const;
  const counts = outcomes.some((outcome) => record[outcome] > 0)
    ? outcomes.map((outcome) => `${formatCount(record[outcome])} ${outcome}`).join(", ")
    : "no lease ended";
  return `${counts} in ${describePeriod(coverage)}`;
}

/** Describes a step of a timeline. `detail` may be empty. */
export function describeStep(step: TaskStep, token: Token): { title: string; detail: string } {
  const money = (amount: bigint): string => formatAmount(amount, token);
  const refunded = ({ amount, isExact }: Refund): string =>
    amount === 0n ? "" : `${isExact ? "" : "at most "}${money(amount)} refunded`;
  switch (step.kind) {
    case "ordered":
      return {
        title: "Ordered",
        detail: `up to ${formatSeconds(step.duration)}, ${money(step.locked)} locked`,
      };
    case "paid":
      return {
        title: "Payment claimed",
        detail: `${money(step.amount)} for ${formatCount(step.seconds)} s${step.fee > 0n ? `, including a fee of ${money(step.fee)}` : ""}`,
      };
    case "checkpoint":
      return { title: "Checkpoint recorded", detail: "" };
    case "extended":
      return { title: "Extended", detail: `${formatSeconds(step.seconds)} more at the same rate` };
    case "stopped":
      return { title: "Stopped by the payer", detail: refunded(step.refund) };
    case "reclaimed":
      return { title: "Closed by the payer as abandoned", detail: refunded(step.refund) };
    case "left":
      return { title: "Closed without a result", detail: refunded(step.refund) };
    case "completed":
      return { title: "Signed result recorded", detail: refunded(step.refund) };
    case "ended":
      return { title: "Billing ended", detail: step.digest ? "a signed result is recorded" : "" };
  }
}

export interface BillLine {
  readonly label: string;
  /** How the value comes about. */
  readonly note?: string | undefined;
  /** Has all of the token's decimals, so that a column lines up and adds up. */
  readonly value: string;
  readonly isTotal?: boolean;
}

/** Lays out a bill in three groups: what the lease costs, who gets that, and what became of the locked money. */
export function describeBill(bill: Bill, token: Token): BillLine[][] {
  const { seconds, ratePerHour, cost, lockedAhead, refund, isFeeExact } = bill;
  const line = (label: string, amount: bigint, note?: string, prefix = ""): BillLine => {
    const [whole, fraction = ""] = formatUnits(amount, token.decimals).split(".");
    return {
      label,
      note,
      value: `${prefix}${whole}.${fraction.padEnd(token.decimals, "0")} ${token.symbol}`,
    };
  };
  const unlessZero = (...args: Parameters<typeof line>): BillLine[] =>
    args[1] === 0n ? [] : [line(...args)];
  const time = seconds === MIN_SECONDS ? "the one-minute minimum" : formatSeconds(seconds);
  const formula = `${formatCount(seconds)} × ${formatUnits(ratePerHour, token.decimals)} ÷ 3,600, rounded down`;
  const meter = (label: string, at: number): BillLine =>
    line(label, worth(ratePerHour, 0, at), `Unix time ${at} × rate ÷ 3,600`);
  const readings = [meter("Meter at end", bill.orderedAt + seconds), meter("Meter at start", bill.orderedAt)];
  const refundBound = refund?.isExact ? "" : "≤ ";
  return [
    [
      { label: "Billed time", note: time, value: `${formatCount(seconds)} s` },
      line("Hourly rate", ratePerHour),
      line("Time × rate", bill.price, formula),
      ...unlessZero("Rounding", bill.rounding, "to match the meter's end − start", "+ "),
      ...unlessZero("Unbilled time", bill.unfunded, "no money was locked for it", "− "),
      { ...line(lockedAhead > 0n ? "Cost so far" : "Cost", cost), isTotal: true },
    ],
    [
      line("To the provider", bill.paid - bill.fee, undefined, isFeeExact ? "" : "≥ "),
      line(
        "Market fee",
        bill.fee,
        `${formatFee(bill.feeBps)} of each payment, rounded down`,
        isFeeExact ? "" : "≤ ",
      ),
      ...unlessZero("Not yet claimed", bill.unclaimed),
    ],
    [
      ...(refund
        ? [
            line(
              "Locked in total",
              cost + lockedAhead + refund.amount,
              "at the order, plus top-ups",
              refundBound,
            ),
          ]
        : []),
      ...unlessZero("Locked ahead", lockedAhead, "refunded if it is not used"),
      refund
        ? line("Refunded", refund.amount, lockedAhead > 0n ? undefined : "locked − cost", refundBound)
        : { label: "Refunded", note: "needs the task's transactions", value: "unknown" },
    ],
    ...(bill.rounding === 0n ? [] : [readings]),
  ];
}
