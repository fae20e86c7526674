import type { Address, Hex } from "viem";
import type { ScanOptions } from "./log-cache.ts";
import type { RunSummary } from "./runs.ts";
import type { Period, Statement } from "./statement.ts";

/** What has happened in a market. Each revision of the contracts has its own way to tell. */
export interface History {
  /** Returns the runs that an account has ordered, oldest first. */
  runs(consumer: Address): Promise<RunSummary[]>;
  /** Returns undefined if there is no such task. */
  run(taskId: Hex): Promise<RunSummary | undefined>;
  statement(account: Address, period: Period, options: ScanOptions): Promise<Statement>;
  /** Returns the newest part of a statement, if that takes only a few requests. */
  recentStatement(account: Address): Promise<Statement | undefined>;
}
