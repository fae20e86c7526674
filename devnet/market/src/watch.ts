import { setTimeout as sleep } from "node:timers/promises";
import type { Progress } from "@dekuper/provision/progress";
import { isAlive } from "../../../cli/src/plugin-api.ts";
import { CHAIN } from "./chain.ts";
import type { NetworkState } from "./state.ts";

const LOOK_EVERY_MS = 1_000;

/**
 * Watches the network that runs now, and reports each part that ends, with the path of its log. Returns true as soon as
 * `dekuper down` removes it, and false when `signal` fires.
 */
export async function watchNetwork(
  state: NetworkState,
  progress: Progress,
  signal: AbortSignal,
): Promise<boolean> {
  const startedAt = state.load()?.startedAt;
  const reported = new Set<number>();
  for (;;) {
    const record = state.load();
    const ended = record?.processes.filter(
      ({ identity }) => !isAlive(identity) && !reported.has(identity.pid),
    );
    if (ended === undefined || record?.startedAt !== startedAt || state.isStopping) return true;
    if (signal.aborted) return false;
    for (const { name, identity, logFile } of ended) {
      reported.add(identity.pid);
      progress.step(`${name} has ended; see ${logFile}`);
      if (name !== CHAIN) progress.detail("`dekuper up` restarts it");
    }
    await sleep(LOOK_EVERY_MS, undefined, { signal }).catch(() => undefined);
  }
}
