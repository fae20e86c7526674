import type { Clock } from "../../base/clock.ts";
import type { OracleLog } from "../../base/log.ts";
import type { DiskAllocator } from "../../storage/disk/disk-capacity.ts";
import { readDrain } from "./drain.ts";
import type { Health, NotSellingReason } from "./health.ts";

export interface HealthWatchDeps {
  readonly health: Health;
  readonly stateDir: string;
  readonly allocator: Pick<DiskAllocator, "make">;
  /** Interval between health checks, in milliseconds. */
  readonly pollMs: number;
  readonly clock: Pick<Clock, "sleep">;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

/** Reasons for not selling that are normal at startup or that the provider chose. They are logged as info, not as warnings. */
const ROUTINE_NOT_SELLING_REASONS: ReadonlySet<NotSellingReason> = new Set([
  "stopping",
  "draining",
  "untested",
  "not-registered",
]);

/** Polls the drain file and the disk until `signal` fires. Logs each new reason why the node is not selling, with its fix. */
export async function watchHealth(deps: HealthWatchDeps, signal: AbortSignal): Promise<void> {
  const { health, stateDir, allocator, clock, log } = deps;
  let told: ReadonlySet<NotSellingReason> = new Set();
  while (!signal.aborted) {
    health.drain = readDrain(stateDir);
    health.isDiskLow = (await allocator.make(0).catch(() => 0)) < 0;
    await clock.sleep(deps.pollMs, signal);
    const { problems } = health;
    for (const { reason, hint } of problems)
      if (!told.has(reason))
        log[ROUTINE_NOT_SELLING_REASONS.has(reason) ? "info" : "warn"]({ reason, hint }, "not-selling");
    if (told.size > 0 && problems.length === 0) log.info({}, "selling-again");
    told = new Set(problems.map(({ reason }) => reason));
  }
}
