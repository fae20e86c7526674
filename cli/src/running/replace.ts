import { setTimeout as sleep } from "node:timers/promises";
import { type PreparedTask, type Run, replaceRun, stopRun } from "@dekuper/client";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import { readTask } from "../consumer/find-offers.ts";
import type { CommandContext } from "../context.ts";
import { checkpointsOf } from "./follow.ts";
import { report } from "./hire.ts";
import { keepingOf } from "./keeping.ts";

/** Time limit for finding another provider, in milliseconds. */
const SEARCH_MS = 600_000;
const AGAIN_MS = 5_000;

/**
 * Hires another provider for one that is lost, and goes on from the last checkpoint. `file` is the task's. Throws
 * `NO_NODE_FITS` if no other provider takes it within ten minutes, and `WRONG_STATE` after `dekuper stop`.
 */
export async function goOnElsewhere(
  context: CommandContext,
  {
    run,
    site,
    task,
    file,
  }: { readonly run: Run; readonly site: number; readonly task: PreparedTask; readonly file: string },
): Promise<Run> {
  const { out, progress, signal } = context;
  const session = await context.session();
  const { market, links, key, runs: store } = session;
  const isStopped = () => keepingOf(session, run.taskId)?.isSettled === true;
  const stopped = new DekuperError("WRONG_STATE", "The run was stopped.");
  if (isStopped()) throw stopped;
  const checkpoints = checkpointsOf(session, run);
  const checkpoint = await checkpoints(site).newest();
  const from = checkpoint === undefined ? "from the beginning" : "from the last checkpoint";
  out.note(
    out.paintNote(
      "yellow",
      `${run.leases[site]?.provider} is lost. The run continues ${from} at another provider.`,
    ),
  );
  const { salt } = run.spec;
  const same = task.spec.salt === salt ? task : await readTask(context, file, { salt });
  const onProgress = (event: Parameters<typeof report>[1]) => report(context, event);
  for (const until = Date.now() + SEARCH_MS; !isStopped(); ) {
    try {
      const replaced = await replaceRun({
        ...{ market, links, key, store, run, site, checkpoints, onProgress, signal },
        task: same,
      });
      if (isStopped()) await stopRun({ market, links, run: replaced, now: true });
      return replaced;
    } catch (error) {
      if (!isDekuperError(error) || !(error.retryable || error.code === "NO_NODE_FITS") || Date.now() > until)
        throw error;
      progress.step("looking for another provider", error.message);
      await sleep(AGAIN_MS, undefined, { signal });
    }
  }
  throw stopped;
}
