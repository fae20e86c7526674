import { msg, onCommandLine } from "@dekuper/protocol";
import type { Checkpoints } from "../../data/checkpoint.ts";
import { type RestoreData, savedBytesOf } from "../../data/restore.ts";
import type { ResultSink } from "../../data/sink.ts";
import type { Run } from "../../model/run.ts";
import { withStorageFor } from "../../model/sizing.ts";
import { encryptSpecForOrder } from "../../task/task.ts";
import { partition } from "../order/asking.ts";
import { findOffers } from "../order/find.ts";
import { distributeTaskKey } from "../order/hand-over.ts";
import { orderLeases } from "../order/order.ts";
import {
  currentLeaseOf,
  noSuccessorError,
  planSuccessor,
  requireUnchangedTask,
  type SuccessorOptions,
  withSuccessor,
} from "../order/successor.ts";
import { findSavedWork, type SavedWork } from "../resume/find-saved.ts";
import { guessOriginalFolders } from "../resume/older-formats/guess-folders.ts";
import { MAX_RETURNS, returnPauseOf } from "./returns.ts";

export interface ReplaceOptions extends SuccessorOptions {
  /** The checkpoints that `watchRun` copied. */
  readonly checkpoints?: Checkpoints | undefined;
  /** The sink into which `watchRun` copied the output. Without it, the new provider begins without the run's files. */
  readonly output?: Pick<ResultSink, "copy"> | undefined;
  /** @internal True if the old provider drained or preempted the run, and so has not failed. */
  readonly wasTakenBack?: boolean | undefined;
  /** @internal True to ignore what the old lease has saved. */
  readonly startsOver?: boolean | undefined;
}

/**
 * Orders a replacement for a lost provider in one transaction. Billing for the lost lease must already have stopped.
 *
 * The new provider takes over the same ranks, with the remaining time and budget, and resumes from the newest checkpoint
 * and files on this client or in the task's bucket. `watchRun` tells the run's other providers about the replacement.
 *
 * If no other provider accepts the run, it returns to the lost one, after a pause and a few times at most.
 *
 * Throws `NO_NODE_FITS` if no provider currently accepts the run, and `WRONG_STATE` if its budget is used up.
 */
export async function replaceRun(options: ReplaceOptions): Promise<Run> {
  const { market, links, key, run, site = 0, onSearched, signal } = options;
  const lost = currentLeaseOf(options);
  const task = await requireUnchangedTask(options, lost.node);
  const { bucket } = task;
  // A node that still answers may not have uploaded its last checkpoint yet.
  const unasked = bucket === undefined || links.isSilent(lost.node) ? lost.node : undefined;
  const saved = options.startsOver
    ? undefined
    : await findSavedWork({ ...options, site, bucket, unasked, hasSucceeded: false });
  const plan = await planSuccessor(options, saved?.checkpointAt);
  // A lease that fails at once is still billed for its first minute.
  const { spec, limits, members, isBlameless, endedAt = Number.POSITIVE_INFINITY } = plan;
  // The old provider can be a candidate too. It may have lost only one machine, and still have capacity for fewer workers. And
  // if it delivered a result, it was merely partitioned from the other providers.
  const mayStay = spec.minWorkers !== undefined || isBlameless || options.wasTakenBack;
  const pause = mayStay ? 0 : returnPauseOf(run, site);
  const without = pause === undefined ? [...plan.without, lost.node] : plan.without;
  const restore = await chooseRestoreData(task, saved);
  const work = await encryptSpecForOrder(key, spec, task.prepaid);
  const next = withStorageFor({ ...task, ...work, ...limits, restore }, savedBytesOf(restore));
  const { offers, declined } = await findOffers({
    market,
    links,
    task: next,
    members,
    without,
    onSearched,
    ticket: options.ticket,
    outcomes: options.outcomes,
    signal,
  });
  const [old, others] = partition(offers, ({ node }) => node === lost.node);
  const isPaused = old.length > 0 && Boolean(pause) && !(await hasPassed(market, endedAt + (pause ?? 0)));
  if (!isPaused) others.push(...old);
  const words = isPaused
    ? "has just failed the run, and gets it back after a pause"
    : `has failed the run ${MAX_RETURNS + 1} times`;
  const avoided = { node: lost.node, provider: lost.provider, words, isForNow: isPaused };
  if (others.length === 0)
    throw noSuccessorError(
      run,
      isPaused || pause === undefined ? [avoided, ...declined] : declined,
      msg`Then resume ${onCommandLine("with `dekuper run --resume`", "the run")}.`,
    );
  const replaced = await orderLeases(
    { ...options, task: next, offers: others, members },
    async (_, [lease]) =>
      withSuccessor({ ...run, ...(limits.choice && { choice: limits.choice }) }, site, lease),
  );
  await distributeTaskKey({ ...options, run: replaced }, [site]);
  return replaced;
}

/** Tells whether a time of the chain has come. The newest block of an idle chain is older than the present. */
async function hasPassed(market: ReplaceOptions["market"], time: number): Promise<boolean> {
  return Date.now() / 1000 >= time || Number((await market.head()).timestamp) >= time;
}

/** Chooses the data to restore. If the site has saved nothing yet, it reuses the data that the run was resumed from. */
async function chooseRestoreData(
  task: ReplaceOptions["task"],
  saved: SavedWork | undefined,
): Promise<RestoreData | undefined> {
  if (saved === undefined) return task.restore;
  const { outputs } = await guessOriginalFolders(saved, task);
  const hasCheckpoint = saved.checkpoints.flat().some(Boolean);
  return {
    key: saved.key,
    fallback: saved.fallback,
    checkpoints: (hasCheckpoint ? saved : (task.restore ?? saved)).checkpoints,
    outputs: outputs.some(Boolean) ? outputs : (task.restore?.outputs ?? []),
  };
}
