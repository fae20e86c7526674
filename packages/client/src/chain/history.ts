import type { Address, Hex } from "viem";
import type { ScanOptions } from "./log-cache.ts";
import type { RunSummary } from "./runs.ts";
import type { Period, Statement } from "./statement.ts";

/** Narrows a statement to what some of the account's runs need. */
export interface StatementFocus {
  readonly runs: readonly RunSummary[];
  /** Balances take all of the account's later events. Without this, they count only these runs' payments. */
  readonly hasBalances: boolean;
}

/** Reads a market's past runs and payments. The implementation depends on the revision of the contracts. */
export interface History {
  /** Returns the runs that an account has ordered, oldest first. */
  runs(consumer: Address): Promise<RunSummary[]>;
  /** Returns undefined if there is no such task. */
  run(taskId: Hex): Promise<RunSummary | undefined>;
  statement(account: Address, period: Period, options: ScanOptions): Promise<Statement>;
  /** Returns the most recent part of an account's statement, or undefined if that would take more than a few requests. */
  recentStatement(account: Address, focus?: StatementFocus): Promise<Statement | undefined>;
}
