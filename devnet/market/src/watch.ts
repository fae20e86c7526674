import { setTimeout as sleep } from "node:timers/promises";
import { isAlive } from "../../../cli/src/processes.ts";
import type { Progress } from "./progress.ts";
import type { NetworkState } from "./state.ts";

const LOOK_EVERY_MS = 1_000;

/** Watches the parts of the network until it is interrupted. Reports each part that has ended, with the path of its log. */
export async function watchNetwork(
  state: NetworkState,
  progress: Progress,
  signal: AbortSignal,
): Promise<void> {
  const told = new Set<number>();
  while (!signal.aborted) {
    for (const { name, identity, logFile } of state.load()?.processes ?? []) {
      if (told.has(identity.pid) || isAlive(identity)) continue;
      told.add(identity.pid);
      progress.step(`${name} has ended; see ${logFile}`);
    }
    await sleep(LOOK_EVERY_MS, undefined, { signal }).catch(() => undefined);
  }
}
