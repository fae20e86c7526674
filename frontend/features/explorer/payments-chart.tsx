import { type Coverage, describePeriod, type Payment } from "@dekuper/client/internal/explorer";
import { formatMoney, formatSeconds, type Token } from "@dekuper/protocol";
import { BarChart } from "../../ui/bar-chart.tsx";
import { formatTime } from "../../ui/format-time.ts";
import { DAY_SECONDS, paymentBarsOf } from "./payment-bars.ts";

/** Charts payments over the period that was read, and names that period. */
export function PaymentsChart(props: {
  payments: readonly Pick<Payment, "time" | "amount">[];
  coverage: Coverage;
  token: Token;
}) {
  const { payments, coverage, token } = props;
  const { interval, bars } = paymentBarsOf(payments, coverage);
  const total = bars.reduce((sum, { amount }) => sum + amount, 0n);
  const precision = interval === DAY_SECONDS ? "utc-day" : interval < 60 ? "second" : "minute";
  const each = interval === DAY_SECONDS ? "day (UTC)" : formatSeconds(interval);
  return (
    <BarChart
      total={{
        text: formatMoney(total, token),
        label: `in ${describePeriod(coverage)}, one bar per ${each}`,
      }}
      bars={bars.map(({ start, amount }) => ({
        key: start,
        label: formatTime(start, precision),
        size: Number(amount),
        text: formatMoney(amount, token),
      }))}
    />
  );
}
