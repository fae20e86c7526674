import { setTimeout as sleep } from "node:timers/promises";
import type { LocalRun } from "@dekuper/client/internal/runs";
import type { Hex } from "viem";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import { toDekuperError } from "../../output/errors.ts";
import { retryDeletions } from "../../runs/deletions.ts";
import { shortRunId } from "../../runs/find-run.ts";

/** How often to scan this machine's runs, in milliseconds. */
const POLL_INTERVAL_MS = 2_000;
/** How long to wait before supervising the same run again, in milliseconds. */
const RETRY_DELAY_MS = 60_000;

/** `dekuper supervise`: until interrupted, adopts each run on this machine that has no supervisor, and downloads the results of managed runs. It submits no new runs. */
export const supervise: Handler = async (context) => {
  const { out, signal } = context;
  const { local, folder } = await context.dekuper();
  const taken = new Map<Hex, Promise<unknown>>();
  const rest = (ms: number) => sleep(ms, undefined, { signal }).catch(() => undefined);
  out.tell(`Supervising the runs in ${folder}.`);
  // Adopt a run only if two scans in a row find it unsupervised: the command that just created it may be about to lock it.
  let collectAt = 0;
  for (let seen = new Set<Hex>(); !signal.aborted; await rest(POLL_INTERVAL_MS)) {
    const orphans = (await local.unsupervised()).filter(({ id }) => !taken.has(id));
    const due = orphans.filter(({ id }) => seen.has(id)).reverse(); // the oldest first
    if (Date.now() >= collectAt) {
      collectAt = Date.now() + RETRY_DELAY_MS;
      await retryDeletions(context);
      const owed = await local.resultsToCollect().catch(() => []); // the chain may answer at the next scan
      due.push(...owed.filter(({ id, isFinished }) => isFinished && !taken.has(id)));
    }
    for (const orphan of due) {
      const done = superviseToEnd(context, orphan).then(() => rest(RETRY_DELAY_MS));
      taken.set(
        orphan.id,
        done.then(() => taken.delete(orphan.id)),
      );
    }
    seen = new Set(orphans.map(({ id }) => id));
  }
  await Promise.all(taken.values());
  return { json: {}, print: () => out.tell("Stopped. The runs continue.") };
};

/** Supervises a run until it ends. The task's output is not printed, because many runs share this process's log. */
async function superviseToEnd(context: CommandContext, orphan: LocalRun): Promise<void> {
  const { out, signal } = context;
  const say = (words: string) => out.tell(`${orphan.name} ${shortRunId(orphan)}: ${words}`);
  const run = (await context.dekuper()).handle(orphan.id, { signal, by: "command" });
  say("taken up.");
  try {
    const { end } = await run.result();
    const { download, folder } = await run.local();
    say(`${end.words}${download === "done" ? ` Its result is in ${folder}.` : ""}`);
  } catch (error) {
    if (!signal.aborted) say(toDekuperError(error).message);
  } finally {
    await run.release();
  }
}
