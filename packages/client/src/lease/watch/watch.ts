import { isDekuperError } from "@dekuper/protocol";
import { systemClock } from "../../base/clock.ts";
import { EventQueue } from "../../base/event-queue.ts";
import { errorMessageOf } from "../../model/end-messages.ts";
import { isOwnRun, leaseAt, leaseKey } from "../../model/run.ts";
import { Duties } from "../duties.ts";
import { ConditionNotices, repeatsWatchNotice } from "./condition-notices.ts";
import { planSites, type SiteChange } from "./plan-sites.ts";
import { RunWatch } from "./run-watch.ts";
import type { RunEvent, WatchOptions } from "./watch-options.ts";

/** Time between two searches for a provider to move to, in milliseconds. */
const MOVE_RETRY_DELAY_MS = 30_000;

/**
 * Follows a run until it ends: reports status and logs, copies output and checkpoints, and sends the task's key to nodes
 * that lack it. It does not persist the run's record; use `connect` for that.
 *
 * A provider's lease is stopped if the command does not start within three minutes (plus time to load data and pull a
 * private image), if the log is silent for longer than the spec allows, or if the node is lost. If the command fails at
 * one provider, the others are stopped too. An unreadable response never causes a stop.
 */
export async function* watchRun(options: WatchOptions): AsyncGenerator<RunEvent, void, undefined> {
  const queue = new EventQueue<RunEvent>();
  const notices = new ConditionNotices();
  const duties = new Duties(options.run.taskId, systemClock, (change) => {
    const notice = notices.next(change);
    if (notice !== undefined && !repeatsWatchNotice(notice)) void queue.push(notice);
  });
  const watch = new RunWatch({
    ...options,
    clock: systemClock,
    duties,
    mayStop: true,
    canReplace: options.replace !== undefined,
    canMove: options.move !== undefined,
    onEvent: (event) => queue.push(event),
  });
  const following = reconcileSites(watch, options).then(
    () => queue.end(),
    (error: unknown) => queue.end({ error }),
  );
  try {
    yield* queue.read();
  } finally {
    queue.end();
    await Promise.all([watch.close(), options.signal?.aborted && following]); // let an aborted move roll back
  }
}

/** Carries out the steps from `planSites` with the caller's callbacks. Only a move ahead of a drain is retried. */
async function reconcileSites(watch: RunWatch, { replace, move }: WatchOptions): Promise<void> {
  const failures = new Map<string, { readonly words: string; readonly againAt: number }>();
  const keyOf = ({ kind, site }: SiteChange) => `${kind} ${leaseKey(leaseAt(watch.run, site))}`;
  const orderFor = ({ kind }: SiteChange) => (kind === "replace" ? replace : move);
  const may = (change: SiteChange) => {
    const { againAt = 0 } = failures.get(keyOf(change)) ?? {};
    const { wasLive, end } = watch.sites[change.site] ?? {};
    const isStale = (end?.kind === "drained" || end?.kind === "preempted") && !wasLive; // it ended before this watch
    if (!orderFor(change) || !isOwnRun(watch.run) || isStale || againAt === Number.POSITIVE_INFINITY)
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
      const hire = orderFor(step);
      if (hire && isOwnRun(watch.run))
        await watch.update(await hire(watch.withProgress(watch.run, step.site), step.site));
    } catch (error) {
      watch.signal.throwIfAborted();
      const words = errorMessageOf(error);
      // Do not retry once the commands have been paused, because every further attempt would restart them.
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
