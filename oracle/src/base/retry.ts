import { isDekuperError } from "@dekuper/protocol";
import { systemClock } from "./clock.ts";
import { errorFields, type OracleLog } from "./log.ts";

/** Delay between attempts to reach the cluster or an RPC. */
const RETRY_INTERVAL_MS = 2_000;

/** Retries a call while the cluster or the RPC is unreachable. Rethrows any other error. */
export async function retryUntilReachable<Result>(
  reach: () => Promise<Result>,
  log: Pick<OracleLog, "warn">,
  { signal, waitMs = RETRY_INTERVAL_MS }: { readonly signal: AbortSignal; readonly waitMs?: number },
): Promise<Result> {
  for (;;) {
    try {
      return await reach();
    } catch (error) {
      if (!isDekuperError(error, "CLUSTER_UNREACHABLE") && !isDekuperError(error, "RPC_UNAVAILABLE"))
        throw error;
      log.warn({ error: errorFields(error) }, "waiting");
    }
    await systemClock.sleep(waitMs, signal);
    signal.throwIfAborted();
  }
}
