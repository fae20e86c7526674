import { setTimeout as sleep } from "node:timers/promises";
import { findResultsToCollect } from "@dekuper/client/internal/results";
import type { RunRecord } from "@dekuper/client/internal/storage";
import type { Hex } from "viem";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import { toDekuperError } from "../../output/errors.ts";
import { needsSupervisor } from "../../runs/background.ts";
import { shortRunId } from "../../runs/find-run.ts";

/** How often to scan the local run records, in milliseconds. */
const POLL_INTERVAL_MS = 2_000;
/** How long to wait before supervising the same run again, in milliseconds. */
const RETRY_DELAY_MS = 60_000;

/** `dekuper supervise`: until interrupted, adopts each run on this machine that has no supervisor, and downloads the results of managed runs. It submits no new runs. */
export const supervise: Handler = async (context) => {
  const { out, signal } = context;
  const { account, folder } = await context.dekuper();
  const taken = new Map<Hex, Promise<unknown>>();
  const rest = (ms: number) => sleep(ms, undefined, { signal }).catch(() => undefined);
  out.tell(`Supervising the runs in ${folder}.`);
  // Adopt a run only if two scans in a row find it unsupervised: the command that just created it may be about to lock it.
  let collectAt = 0;
  for (let seen = new Set<Hex>(); !signal.aborted; await rest(POLL_INTERVAL_MS)) {
    const orphans: RunRecord[] = [];
    for (const record of await account.recent())
      if (
        !taken.has(record.id) &&
        needsSupervisor(record) &&
        !(await account.host.locks.supervisorOf(record))
      )
        orphans.push(record);
    const due = orphans.filter(({ id }) => seen.has(id));
    if (Date.now() >= collectAt) {
      collectAt = Date.now() + RETRY_DELAY_MS;
      const owed = await findResultsToCollect(account).catch(() => []); // the chain may answer at the next scan
      due.push(...owed.filter(({ id, isClosed }) => isClosed && !taken.has(id)));
    }
    for (const record of due) {
      const done = superviseToEnd(context, record).then(() => rest(RETRY_DELAY_MS));
      taken.set(
        record.id,
        done.then(() => taken.delete(record.id)),
      );
    }
    seen = new Set(orphans.map(({ id }) => id));
  }
  await Promise.all(taken.values());
  return { json: {}, print: () => out.tell("Stopped. The runs continue.") };
};

/** Supervises a run until it ends. The task's output is not printed, because many runs share this process's log. */
async function superviseToEnd(context: CommandContext, record: RunRecord): Promise<void> {
  const { out, signal } = context;
  const say = (words: string) => out.tell(`${record.name} ${shortRunId(record)}: ${words}`);
  const run = (await context.dekuper()).handle(record.id, { signal, by: "command" });
  say("taken up.");
  try {
    const {
      end,
      run: { record: last },
    } = await run.result();
    say(`${end.words}${last?.isDelivered ? ` Its result is in ${last.folder}.` : ""}`);
  } catch (error) {
    if (!signal.aborted) say(toDekuperError(error).message);
  } finally {
    await run.release();
  }
}
