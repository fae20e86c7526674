import type { Clock } from "../base/clock.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type { FormerOperatorKey } from "./doctor/former-keys.ts";

const POLL_INTERVAL_MS = 60_000;

/** Polls for operator keys that this cluster used earlier, and logs a warning when one is found or its status changes. */
export class FormerKeyWatch {
  found: readonly FormerOperatorKey[] = [];

  async run(
    find: () => Promise<readonly FormerOperatorKey[]>,
    { clock, log }: { readonly clock: Pick<Clock, "sleep">; readonly log: Pick<OracleLog, "debug" | "warn"> },
    signal: AbortSignal,
  ): Promise<void> {
    while (!signal.aborted) {
      const before = this.found;
      this.found = await find().catch((error: unknown) => {
        log.debug({ error: errorFields(error) }, "former-keys-not-read"); // `node doctor` reports missing permissions
        return before;
      });
      for (const key of this.found)
        if (!before.some(({ words }) => words === key.words)) log.warn(key, "former-key");
      await clock.sleep(POLL_INTERVAL_MS, signal);
    }
  }
}
