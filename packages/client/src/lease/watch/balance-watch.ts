import { formatSeconds, HAND_OVER_SECONDS } from "@dekuper/protocol";
import { readCommitments, shortfallOf } from "../../chain/balance.ts";
import type { Market } from "../../chain/market.ts";
import type { RunRef } from "../../model/run.ts";
import { totalRateOf } from "../order/limits.ts";

const BALANCE_CHECK_INTERVAL_MS = 60_000;
/** Warn an hour before the node stops the command. It does so before the balance runs out, to leave time to save the result. */
const LOW_BALANCE_SECONDS = 3_600 + HAND_OVER_SECONDS + BALANCE_CHECK_INTERVAL_MS / 1_000;

/** Checks whether the consumer's balance will last for a run, taking the account's other runs into account. */
export class BalanceWatch {
  private readonly market: Pick<Market, "lease" | "task" | "head" | "funds" | "runs">;
  private lookedAt: number;
  private isShort = false;

  /** With `isNewLease` false, the first check waits a minute, because an earlier job has made one for the same lease. */
  constructor(market: BalanceWatch["market"], isNewLease = true) {
    this.lookedAt = isNewLease ? 0 : Date.now();
    this.market = market;
  }

  get isDue(): boolean {
    return Date.now() - this.lookedAt >= BALANCE_CHECK_INTERVAL_MS;
  }

  /** Returns a warning when the balance first becomes low. Checks at most once a minute. */
  async look({ leases }: Pick<RunRef, "leases">): Promise<string | undefined> {
    if (!this.isDue) return undefined;
    this.lookedAt = Date.now();
    const { market } = this;
    const [states, task, head] = await Promise.all([
      Promise.all(leases.map(({ taskId, index }) => market.lease(taskId, index))),
      market.task(leases[0]?.taskId ?? "0x"),
      market.head(),
    ]);
    const live = states.filter((state) => state !== undefined);
    if (live.length === 0 || task === undefined) return undefined;
    // If the other runs cannot be read, base the warning on this run's cost alone.
    const account = await readCommitments(market, task.consumer).catch(async () => ({
      free: (await market.funds(task.consumer)).free,
      leases: [],
    }));
    const others = account.leases.filter(
      (other) => !leases.some(({ taskId, index }) => taskId === other.taskId && index === other.index),
    );
    const now = Number(head.timestamp);
    const { lastsSeconds: left = Number.POSITIVE_INFINITY } =
      shortfallOf(
        { free: account.free, leases: others },
        {
          ratePerHour: totalRateOf(live),
          funded: Math.min(...live.map(({ fundedUntil }) => fundedUntil)) - now,
          duration: Math.max(...live.map(({ endsAt }) => endsAt)) - now,
          prepaid: task.prepaid,
        },
      ) ?? {};
    const wasShort = this.isShort;
    this.isShort = left <= LOW_BALANCE_SECONDS;
    if (!this.isShort || wasShort) return undefined;
    return `Your balance lasts for ${formatSeconds(left)}. Add money to keep the run going.`;
  }
}
