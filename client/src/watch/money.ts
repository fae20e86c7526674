import { formatSeconds } from "@dekuper/protocol";
import { rateOfAll } from "../limits.ts";
import type { Market } from "../market.ts";
import type { RunRef } from "../run.ts";

/** Interval between checks of the balance, in milliseconds. */
const MONEY_MS = 60_000;
/** Warn if the money lasts for less than this, in seconds. */
const SHORT_SECONDS = 1_800;

/** Checks whether the consumer's balance lasts for a run. */
export class Money {
  private readonly market: Pick<Market, "lease" | "task" | "head" | "funds">;
  private lookedAt = 0;
  private isShort = false;

  constructor(market: Money["market"]) {
    this.market = market;
  }

  /** Returns a warning if the balance has become short. Looks at most once a minute. */
  async look({ leases }: Pick<RunRef, "leases">): Promise<string | undefined> {
    if (Date.now() - this.lookedAt < MONEY_MS) return undefined;
    this.lookedAt = Date.now();
    const { market } = this;
    const [states, task, head] = await Promise.all([
      Promise.all(leases.map(({ taskId, index }) => market.lease(taskId, index))),
      market.task(leases[0]?.taskId ?? "0x"),
      market.head(),
    ]);
    const live = states.filter((state) => state !== undefined);
    if (live.length === 0 || task === undefined) return undefined;
    const { free } = await market.funds(task.consumer);
    const fundedUntil = Math.min(...live.map((lease) => lease.fundedUntil));
    const lastsUntil = fundedUntil + Number((free * 3600n) / rateOfAll(live));
    const left = lastsUntil - Number(head.timestamp);
    const wasShort = this.isShort;
    this.isShort = lastsUntil < Math.max(...live.map(({ endsAt }) => endsAt)) && left < SHORT_SECONDS;
    if (!this.isShort || wasShort) return undefined;
    return `Your balance lasts for ${formatSeconds(left)}. Add money to keep the run going.`;
  }
}
