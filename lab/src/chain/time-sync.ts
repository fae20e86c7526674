/** A block's time cannot be undone, and many machines boot with a clock that NTP corrects only seconds later. */
import { uptime } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { runCommand } from "../../../packages/kubernetes/src/machine/command.ts";

/** A lab without a route to its time server must still start. */
const MAX_WAIT_SECONDS = 60;
const BOOT_SECONDS = 600;

interface TimeSyncOptions {
  readonly log?: ((line: string) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Reads the output of `timedatectl show`. */
export const isAwaitingNtp = (properties: string): boolean =>
  /^NTP=yes$/m.test(properties) && /^NTPSynchronized=no$/m.test(properties);

/** Waits for NTP shortly after a boot. `time-sync.target` does so only with a unit that Debian leaves disabled. */
export async function untilClockIsSet({ log, signal }: TimeSyncOptions): Promise<void> {
  if (uptime() > BOOT_SECONDS) return;
  const deadline = performance.now() + MAX_WAIT_SECONDS * 1_000;
  // Without systemd, there is nobody to ask.
  const isPending = (): Promise<boolean> =>
    runCommand("timedatectl", ["show"]).then(isAwaitingNtp, () => false);
  if (!(await isPending())) return;
  log?.("Waiting for NTP to set the clock.");
  do await sleep(1_000, undefined, { signal });
  while (performance.now() < deadline && (await isPending()));
}
