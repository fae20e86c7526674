import { isDekuperError } from "@dekuper/protocol";
import { systemClock } from "../../base/clock.ts";
import { EventQueue } from "../../base/event-queue.ts";
import { errorMessageOf } from "../../model/end-messages.ts";
import { isOwn, leaseAt, leaseKey } from "../../model/run.ts";
import { planSites, type SiteChange } from "./plan-sites.ts";
import { RunWatch } from "./run-watch.ts";
import type { RunEvent, WatchOptions } from "./watch-options.ts";

/** Time between two searches for a provider to move to, in milliseconds. */
const MOVE_RETRY_DELAY_MS = 30_000;

/**
 * Follows a run until it is over: reports status and logs, and copies output and checkpoints. It gives the task's key
 * to nodes that lack it. It stops a provider's part of the run if the command does not start within three minutes,
 * if the log is silent for longer than the spec allows, or if the node is lost. If the command fails at one
 * provider, it ends the others. An answer that it cannot read stops nothing. It stores nothing: `connect` does.
 */
export async function* watchRun(options: WatchOptions): AsyncGenerator<RunEvent, void, undefined> {
  const queue = new EventQueue<RunEvent>();
  const watch = new RunWatch({
    ...options,
    clock: systemClock,
    mayStop: true,
    canReplace: options.replace !== undefined,
    canMove: options.move !== undefined,
    onEvent: (event) => queue.push(event),
  });
  const following = follow(watch, options).then(
    () => queue.end(),
    (error: unknown) => queue.end({ error }),
  );
  try {
    yield* queue.read();
  } finally {
    queue.end();
    await Promise.all([watch.close(), options.signal?.aborted && following]); // a move must be called off
  }
}

/** Takes the steps of `planSites` with the caller's functions. Only the move from a drain is tried more than once. */
async function follow(watch: RunWatch, { replace, move }: WatchOptions): Promise<void> {
  const failures = new Map<string, { readonly words: string; readonly againAt: number }>();
  const keyOf = ({ kind, site }: SiteChange) => `${kind} ${leaseKey(leaseAt(watch.run, site))}`;
  const hireFor = ({ kind }: SiteChange) => (kind === "replace" ? replace : move);
  const may = (change: SiteChange) => {
    const { againAt = 0 } = failures.get(keyOf(change)) ?? {};
    const { wasLive, end } = watch.sites[change.site] ?? {};
    const isStale = end?.kind === "drained" && !wasLive; // a run that was drained long ago hires nobody
    if (!hireFor(change) || !isOwn(watch.run) || isStale || againAt === Number.POSITIVE_INFINITY)
      return "never";
    return againAt > Date.now() ? "later" : "now";
  };
  let problem: string | undefined;
  for (;;) {
    await watch.update(watch.run);
    const step = planSites(watch.run, watch.sites, may, Date.now() / 1000);
    if (step.kind === "over") break;
    if (step.kind === "stop-sites") watch.stopSites(step.sites);
    if (step.kind === "wait" || step.kind === "stop-sites") {
      await watch.changed(MOVE_RETRY_DELAY_MS);
      continue;
    }
    try {
      if (step.kind === "replace") await watch.copies.preserve();
      const hire = hireFor(step);
      if (hire && isOwn(watch.run))
        await watch.update(await hire(watch.withProgress(watch.run, step.site), step.site));
    } catch (error) {
      watch.signal.throwIfAborted();
      const words = errorMessageOf(error);
      // After a pause, each further try would restart the commands.
      const isAgain = step.kind === "drain" && !(isDekuperError(error) && error.details.wasPaused === true);
      const cannot = `The run cannot move${step.kind === "drain" ? " now" : ""}.`;
      if (step.kind === "replace") problem = words;
      else if (failures.get(keyOf(step))?.words !== words)
        await watch.emit({ kind: "notice", notice: "draining", words: `${cannot} ${words}` });
      failures.set(keyOf(step), {
        words,
        againAt: isAgain ? Date.now() + MOVE_RETRY_DELAY_MS : Number.POSITIVE_INFINITY,
      });
    }
  }
  const over = await watch.conclude();
  await watch.emit({ ...over, words: problem ?? over.words });
}
