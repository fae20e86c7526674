import { type DekuperError, isDekuperError, ranksOfSite } from "@dekuper/protocol";
import type { Checkpoints } from "../../data/checkpoint.ts";
import {
  checkpointBytesOf,
  type Restore,
  restoresFiles,
  savedBytesOf,
  withRestore,
} from "../../data/restore.ts";
import type { ResultSink } from "../../data/sink.ts";
import type { Run } from "../../model/run.ts";
import { withRoomFor } from "../../model/sizing.ts";
import { sealedWork } from "../../task/task.ts";
import { split } from "../order/asking.ts";
import { findOffers } from "../order/find.ts";
import { handOver } from "../order/hand-over.ts";
import { orderLeases } from "../order/order.ts";
import {
  leaseOf,
  noSuccessor,
  type SuccessorOptions,
  sameTask,
  successionOf,
  withSuccessor,
} from "../order/successor.ts";
import { findSavedWork, type SavedWork } from "../resume/find-saved.ts";
import { guessPlaces } from "../resume/guess-places.ts";

export interface ReplaceOptions extends SuccessorOptions {
  /** The checkpoints that `watchRun` copied. */
  readonly checkpoints?: Checkpoints | undefined;
  /** The sink into which `watchRun` copied the output. Without it, the new provider begins without the run's files. */
  readonly output?: Pick<ResultSink, "copy"> | undefined;
}

/**
 * Hires another provider for a lost one, whose clock must have stopped, with one transaction. The new one has the same ranks, and
 * continues from the newest checkpoint and files that this client or the task's bucket has of them, in the rest of the command's time
 * and of the budget. It prefers providers that restore files; the new lease has `output` if it got them. Throws
 * `NO_NODE_FITS` if no other provider accepts it now, and `WRONG_STATE` if a run without a budget has cost as much as
 * its first order could. `watchRun` tells the run's other providers about the new one.
 */
export async function replaceRun(options: ReplaceOptions): Promise<Run> {
  const { market, links, key, run, site = 0, signal } = options;
  const lost = leaseOf(options);
  const task = await sameTask(options, lost.node);
  const { bucket } = task;
  // A node that still answers may not have uploaded its last checkpoint yet.
  const unasked = bucket === undefined || links.isSilent(lost.node) ? lost.node : undefined;
  const saved = await findSavedWork({ ...options, site, bucket, unasked });
  const { spec, limits, without, members, isBlameless } = await successionOf(options, saved?.checkpointAt);
  // The old provider may have lost only one machine, and still have room for a run with fewer workers.
  // One that has delivered a result was only cut off from the others.
  const mayStay = spec.minWorkers !== undefined || isBlameless;
  const restore = await restoreOf(task, saved);
  const hasFiles = restore !== undefined && ranksOfSite(spec, site).some((rank) => restore.outputs[rank]);
  /** `refusal`: why nobody has taken the run with its files. */
  const hire = async (refusal?: DekuperError): Promise<Run> => {
    const sendsFiles = hasFiles && refusal === undefined;
    const work = await sealedWork(
      key,
      withRestore(spec, sendsFiles, checkpointBytesOf(restore)),
      task.prepaid,
    );
    const next = withRoomFor({ ...task, ...work, ...limits, restore }, savedBytesOf(restore));
    const { offers, declined } = await findOffers({ market, links, task: next, members, without, signal });
    // A provider that restores files never begins without them. It may have been busy only for a moment.
    const able = offers.filter((offer) => !hasFiles || restoresFiles(offer) === sendsFiles);
    if (refusal !== undefined && able.length === 0 && offers.length > 0) throw refusal;
    const [old, others] = split(able, ({ node }) => node === lost.node);
    if (mayStay) others.push(...old);
    if (others.length === 0) throw noSuccessor(run, declined, "Then resume with `dekuper run --resume`.");
    return orderLeases({ ...options, task: next, offers: others, members }, async (_, [lease]) =>
      withSuccessor(run, site, lease),
    );
  };
  const replaced = await hire().catch((error: unknown) => {
    if (!hasFiles || !isDekuperError(error, "NO_NODE_FITS")) throw error;
    return hire(error);
  });
  await handOver({ ...options, run: replaced }, [site]);
  return replaced;
}

/** Where a site has saved nothing yet, a resumed run begins as it did before. */
async function restoreOf(
  task: ReplaceOptions["task"],
  saved: SavedWork | undefined,
): Promise<Restore | undefined> {
  if (saved === undefined) return task.restore;
  const { outputs } = await guessPlaces(saved, task);
  const hasCheckpoint = saved.checkpoints.flat().some(Boolean);
  return {
    key: saved.key,
    fallback: saved.fallback,
    checkpoints: (hasCheckpoint ? saved : (task.restore ?? saved)).checkpoints,
    outputs: outputs.some(Boolean) ? outputs : (task.restore?.outputs ?? []),
  };
}
