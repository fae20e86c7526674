import { existsSync } from "node:fs";
import { join } from "node:path";
import { Database } from "../journal/database.ts";
import type { Row } from "../journal/tables.ts";
import { type OfferRequestOutcome, salesTables } from "./tables.ts";

/** What one consumer paid for one GPU model on one day. Amounts are in token base units. */
export interface Earning {
  /** The date in UTC, such as `2026-01-31`. */
  readonly day: string;
  /** The GPU model, or `CPU` for leases without GPUs. */
  readonly model: string;
  readonly consumer: string;
  readonly gpuSeconds: number;
  /** What the node's owner received, after the market's fee. */
  readonly earned: bigint;
  readonly fee: bigint;
}

/** A time range in Unix seconds. `until` is exclusive. */
export interface Period {
  readonly from: number;
  readonly until: number;
}

const SECONDS_PER_DAY = 86_400;

/** Reads a node's earnings, oldest first. A payment that spans two days is split between them. */
export function readEarnings(stateDir: string, period: Period): Earning[] {
  const sums = new Map<string, Earning>();
  const sql = "SELECT * FROM payments WHERE until > ? AND since < ? ORDER BY since";
  for (const row of querySalesRows(stateDir, sql, period)) {
    const [since, until] = [Number(row.since), Number(row.until)];
    const last = Math.min(until, period.until);
    for (let from = Math.max(since, period.from); from < last;) {
      const to = Math.min(last, (Math.floor(from / SECONDS_PER_DAY) + 1) * SECONDS_PER_DAY);
      const upTo = (amount: unknown, time: number) =>
        (BigInt(String(amount)) * BigInt(time - since)) / BigInt(until - since);
      const partOf = (amount: unknown) => upTo(amount, to) - upTo(amount, from);
      const day = new Date(from * 1000).toISOString().slice(0, 10);
      const [model, consumer] = [String(row.model), String(row.consumer)];
      const key = [day, model, consumer].join();
      const { gpuSeconds = 0, earned = 0n, fee = 0n } = sums.get(key) ?? {};
      sums.set(key, {
        day,
        model,
        consumer,
        gpuSeconds: gpuSeconds + Number(row.gpus) * (to - from),
        earned: earned + partOf(row.amount) - partOf(row.fee),
        fee: fee + partOf(row.fee),
      });
      from = to;
    }
  }
  return [...sums.values()].sort((one, other) => one.day.localeCompare(other.day));
}

/** Counts a period's offer requests by outcome, most frequent first. */
export function readRequests(
  stateDir: string,
  period: Period,
): { outcome: OfferRequestOutcome; count: number }[] {
  const sql = `SELECT outcome, count(*) AS count FROM requests WHERE asked_at >= ? AND asked_at < ?
               GROUP BY outcome ORDER BY count DESC, outcome`;
  return querySalesRows(stateDir, sql, period).map((row) => ({
    outcome: String(row.outcome),
    count: Number(row.count),
  }));
}

function querySalesRows(stateDir: string, sql: string, { from, until }: Period): Row[] {
  if (!existsSync(join(stateDir, salesTables.file))) return [];
  const db = new Database(stateDir, salesTables);
  try {
    return db.all(sql, from, until);
  } finally {
    db.close();
  }
}
