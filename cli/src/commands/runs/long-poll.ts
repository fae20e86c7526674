/**
 * Lets the Python package wait for a run without starting a command every few seconds: `show` answers only once the run has
 * changed, or after a timeout. While a supervisor on this machine follows the run, that takes no RPC call.
 */

import type { RunOverview } from "@dekuper/client";
import { isFollowedLocally } from "@dekuper/client/internal/progress";
import { poll } from "@dekuper/client/internal/time";
import { tryParseJson } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";

/** The JSON in `DEKUPER_LONG_POLL`. Times are in seconds. */
interface LongPoll {
  /** The phase that the caller saw last. */
  readonly phase: string;
  readonly interval: number;
  readonly timeout: number;
}

/** How often one long poll may ask the chain or a controller. */
const MAX_REMOTE_READS = 20;

/** Waits as the caller has asked, and returns whether `run` may be out of date now. */
export async function waitForChange(context: CommandContext, run: RunOverview): Promise<boolean> {
  const asked = tryParseJson<LongPoll>(context.env.DEKUPER_LONG_POLL ?? "");
  if (asked?.phase !== run.phase) return false;
  const reader = (await context.dekuper()).read(run);
  const isLocal = isFollowedLocally(run);
  await poll(() => reader.hasChanged(), {
    everyMs: 1000 * Math.max(asked.interval, isLocal ? 0 : asked.timeout / MAX_REMOTE_READS),
    forMs: 1000 * asked.timeout,
    signal: context.signal,
  });
  return true;
}
