import { DAY_SECONDS } from "../explorer/payment-bars.ts";

/** Whole days in UTC. `from` is a Unix time. */
export interface ReportPeriod {
  readonly label: string;
  readonly from: number;
  readonly days: number;
}

const MONTHS = 24;
const monthNames = new Intl.DateTimeFormat("en", { month: "long", year: "numeric", timeZone: "UTC" });

/** Returns the last 30 days, followed by the calendar months from the current one backwards. */
export function reportPeriodsAt(now: Date): [ReportPeriod, ...ReportPeriod[]] {
  const startOf = (monthsAgo: number, day = 1): number =>
    Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - monthsAgo, day) / 1000;
  const months = Array.from({ length: MONTHS }, (_, ago) => ({
    label: monthNames.format(startOf(ago) * 1000),
    from: startOf(ago),
    days: (startOf(ago - 1) - startOf(ago)) / DAY_SECONDS,
  }));
  return [{ label: "Last 30 days", from: startOf(0, now.getUTCDate() - 29), days: 30 }, ...months];
}

/** Lists a period's dates, such as `2026-01-31`. */
export function daysOf({ from, days }: ReportPeriod): string[] {
  return Array.from({ length: days }, (_, day) =>
    new Date((from + day * DAY_SECONDS) * 1000).toISOString().slice(0, 10),
  );
}
