/**
 * Lets the Python package wait for a run without starting a command every few seconds: `show` answers only once the run has
 * changed, or after a timeout. While a supervisor on this machine follows the run, that takes no RPC call.
 */

import type { Dekuper, RunOverview } from "@dekuper/client";
import type { RunRecord } from "@dekuper/client/internal/storage";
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
  const dekuper = await context.dekuper();
  const { record, supervisor } = run;
  const isLocal = record?.phase === run.phase && supervisor !== undefined && !supervisor.isController;
  await poll(() => (isLocal ? hasChangedHere(dekuper, record) : hasChangedElsewhere(dekuper, run)), {
    everyMs: 1000 * Math.max(asked.interval, isLocal ? 0 : asked.timeout / MAX_REMOTE_READS),
    forMs: 1000 * asked.timeout,
    signal: context.signal,
  });
  return true;
}

async function hasChangedHere({ account }: Dekuper, before: RunRecord): Promise<boolean> {
  const record = await account.load(before.id);
  return (
    record.phase !== before.phase ||
    record.conditions?.length !== before.conditions?.length ||
    (await account.host.locks.supervisorOf(record)) === undefined
  );
}

async function hasChangedElsewhere({ account }: Dekuper, before: RunOverview): Promise<boolean> {
  const record = before.record && (await account.host.store.load(before.record.id));
  if (record === undefined) return (await account.access().market.run(before.taskId)).state !== before.state;
  const { phase, supervisor, conditions } = await account.overview(record);
  return (
    phase !== before.phase ||
    conditions.length !== before.conditions.length ||
    (supervisor === undefined) !== (before.supervisor === undefined)
  );
}
