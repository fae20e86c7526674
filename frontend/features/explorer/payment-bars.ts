import type { Coverage, Payment } from "@dekuper/client/internal/explorer";

export interface PaymentBars {
  /** The length of each bar's interval, in seconds. */
  readonly interval: number;
  /** `start` is a Unix time, and `amount` is in token base units. */
  readonly bars: readonly { readonly start: number; readonly amount: bigint }[];
}

export const DAY_SECONDS = 86_400;
const INTERVALS = [1, 5, 15, 60, 300, 900, 3_600, 3 * 3_600, 6 * 3_600];
const MAX_BARS = 48;

/** Sums payments over equal intervals that cover the period. Days start at midnight UTC. */
export function paymentBarsOf(
  payments: readonly Pick<Payment, "time" | "amount">[],
  { from, until }: Pick<Coverage, "from" | "until">,
): PaymentBars {
  const interval = INTERVALS.find((seconds) => (until - from) / seconds < MAX_BARS) ?? DAY_SECONDS;
  const indexOf = (time: number): number => Math.floor(time / interval);
  const groups = Map.groupBy(payments, ({ time }) => indexOf(time));
  const bars = Array.from({ length: indexOf(until) - indexOf(from) + 1 }, (_, offset) => {
    const index = indexOf(from) + offset;
    const amount = (groups.get(index) ?? []).reduce((sum, payment) => sum + payment.amount, 0n);
    return { start: index * interval, amount };
  });
  return { interval, bars };
}
