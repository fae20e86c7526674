import { toCsv } from "@dekuper/protocol";
import { formatDecimalAmount, formatIsoTime, type Token } from "../account/statement-text.ts";
import { costUntil } from "../chain/job-costs.ts";
import type { Period } from "../chain/statement.ts";
import type { RunOverview } from "./overview.ts";

/** What a run has cost in a period, in token base units. `startedAt` is Unix time. */
export type RunSpending = Pick<RunOverview, "id" | "name" | "consumer" | "startedAt" | "cost">;

/** What the runs of an allowance have cost in a period. */
export interface Spending {
  /** Null for the account's own runs. */
  readonly allowance: string | null;
  readonly cost: bigint;
  /** Sorted oldest first. */
  readonly runs: readonly RunSpending[];
}

/**
 * Totals the cost of runs by allowance, starting with the account's own runs. It counts the time that they ran within the
 * period, regardless of when providers claim payment. It therefore needs no event logs, and the periods add up to a run's
 * cost.
 */
export function spendingOf(runs: readonly RunOverview[], period: Period = {}): Spending[] {
  const { from = 0, until = Number.POSITIVE_INFINITY } = period;
  const within = runs.filter(
    ({ tasks, startedAt, endedAt = until }) => tasks.length > 0 && startedAt < until && endedAt >= from,
  );
  const groups = Map.groupBy(within.toReversed(), ({ allowance }) => allowance ?? "");
  return [...groups.keys()].sort().map((allowance) => {
    const lines = (groups.get(allowance) ?? []).map((run): RunSpending => {
      const { id, name, consumer, startedAt } = run;
      return { id, name, consumer, startedAt, cost: costBefore(run, until) - costBefore(run, from) };
    });
    return {
      allowance: allowance || null,
      cost: lines.reduce((sum, { cost }) => sum + cost, 0n),
      runs: lines,
    };
  });
}

function costBefore({ tasks, cost, startedAt, endedAt }: RunOverview, time: number): bigint {
  if (time <= startedAt) return 0n;
  if (time > (endedAt ?? Number.MAX_SAFE_INTEGER)) return cost;
  const part = costUntil(tasks, time) - costUntil(tasks, startedAt);
  return part < cost ? part : cost;
}

/** Returns a row for each run, as CSV (RFC 4180). Amounts are decimal numbers of tokens. */
export function spendingCsv(spending: readonly Spending[], token: Token): string {
  const rows = spending.flatMap(({ allowance, runs }) =>
    runs.map(({ name, id, consumer, startedAt, cost }) => [
      allowance ?? undefined,
      name,
      id,
      consumer,
      formatIsoTime(startedAt),
      formatDecimalAmount(cost, token),
      token.symbol,
    ]),
  );
  return toCsv([["allowance", "run", "id", "account", "started", "cost", "token"], ...rows]);
}
