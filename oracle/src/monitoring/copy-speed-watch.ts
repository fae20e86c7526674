/**
 * Keeps the node's figure for the speed from a pod to its store, with which consumers' plans price their copies. The figure
 * is not stored, because a restart may come with another disk or machine. The node sells with or without it.
 */

import type { Clock } from "../base/clock.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type { CopySpeedFinding } from "./doctor/copy-speed.ts";
import { summarizeError } from "./doctor/report.ts";

export interface CopySpeedDeps {
  /** Returns bytes per second. */
  readonly measure: (signal: AbortSignal) => Promise<number>;
  readonly isSelling: () => boolean;
  readonly hasLeases: () => boolean;
  readonly clock: Pick<Clock, "now" | "sleep">;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

const TICK_MS = 5_000;
const REPEAT_MS = 24 * 3_600_000;
/** The delay after a failure doubles each time, up to `REPEAT_MS`. */
const FIRST_RETRY_MS = 60_000;

export class CopySpeedWatch {
  found: CopySpeedFinding = {};

  async run(
    { measure, isSelling, hasLeases, clock, log }: CopySpeedDeps,
    signal: AbortSignal,
  ): Promise<void> {
    for (let dueAt = 0, retryMs = FIRST_RETRY_MS; ;) {
      await clock.sleep(TICK_MS, signal);
      if (signal.aborted) return;
      // The test and paid runs would slow each other down, so only the first figure is worth that.
      const mustWait = this.found.bytesPerSecond !== undefined && hasLeases();
      if (clock.now() < dueAt || mustWait || !isSelling()) continue;
      try {
        this.found = { bytesPerSecond: await measure(signal) };
        log.info(this.found, "copy-speed-measured");
        [dueAt, retryMs] = [clock.now() + REPEAT_MS, FIRST_RETRY_MS];
      } catch (error) {
        if (signal.aborted) return;
        this.found = { ...this.found, problem: summarizeError(error) };
        log.warn({ error: errorFields(error) }, "copy-speed-not-measured");
        [dueAt, retryMs] = [clock.now() + retryMs, Math.min(2 * retryMs, REPEAT_MS)];
      }
    }
  }
}
