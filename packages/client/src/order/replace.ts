import {
  costOf,
  DekuperError,
  isDekuperError,
  MAX_RUN_SECONDS,
  needsLinks,
  ranksOfSite,
} from "@dekuper/protocol";
import { mostCostOf } from "../chain/runs.ts";
import type { Checkpoints } from "../data/checkpoint.ts";
import { type Restore, type Restoring, restoresFiles, withRestore } from "../data/restore.ts";
import type { ResultSink } from "../data/sink.ts";
import { findSavedWork } from "../resume/find-saved.ts";
import { guessPlaces } from "../resume/guess-places.ts";
import type { Run } from "../runs/run.ts";
import { withChoice } from "../task/provider-choice.ts";
import { taskOfRun } from "../task/same-work.ts";
import { type PreparedTask, sealedWork } from "../task/task.ts";
import { locateVolumes } from "../volumes/project.ts";
import { isClockStopped } from "../watch/stop.ts";
import { split } from "./asking.ts";
import { findOffers } from "./find.ts";
import { handOver } from "./hand-over.ts";
import { rateOfAll } from "./limits.ts";
import { orderLeases } from "./order.ts";
import type { StartOptions } from "./start-options.ts";

/** Minimum time limit of the new lease, in seconds. */
const LEAST_SECONDS = 60;
/** Nobody is asked about a replacement. Without `rate` and `budget`, it may raise the hourly price by this factor. */
const MOST_RISE = 2n;
/** Maximum number of declined offers in an error. */
const SHOWN = 8;

export interface ReplaceOptions extends Omit<StartOptions, "offers"> {
  readonly run: Run;
  /** The site whose provider is lost. Its clock must have stopped. Default: 0. */
  readonly site?: number | undefined;
  /** The run's task. If it is prepared again after a restart, it needs the run's salt: see `prepareTask`. */
  readonly task: PreparedTask & Restoring;
  /** The checkpoints that `watchRun` copied. */
  readonly checkpoints?: Checkpoints | undefined;
  /** The sink into which `watchRun` copied the output. Without it, the new provider begins without the run's files. */
  readonly output?: Pick<ResultSink, "copy"> | undefined;
}

/**
 * Hires another provider for a lost one with one transaction. The new one has the same ranks, and continues from
 * the newest checkpoint and files that this client has of them, in the rest of the command's time and of the budget. It prefers
 * providers that restore files; the new lease has `output` if it got them. Throws
 * `NO_NODE_FITS` if no other provider accepts it now, and `WRONG_STATE` if a run without a budget has cost as much as
 * its first order could. `watchRun` tells the run's other providers about the new one.
 */
export async function replaceRun(options: ReplaceOptions): Promise<Run> {
  const { market, links, key, run, site = 0, signal } = options;
  const lost = run.leases[site];
  if (lost === undefined) throw new RangeError(`The run has no site ${site}.`);
  const runs = { all: async () => [run] };
  const task = await locateVolumes(await taskOfRun(run, options.task, signal), { ...options, runs });
  const tree = await task.inputs?.sealed(signal);
  const isSame = tree?.content === run.inputs?.content && listingsOf(task).join() === listingsOf(run).join();
  if (task.spec.salt !== run.spec.salt || !isSame)
    throw new DekuperError("INPUT_CHANGED", "The task's files have changed since the lost run began.", {
      details: { taskId: run.taskId },
    });
  const checkpoints = options.checkpoints?.(site);
  const [checkpoint, before] = await Promise.all([checkpoints?.newest(), market.task(lost.taskId)]);
  const done = checkpoint && before ? Math.max(0, checkpoint.takenAt - before.startedAt) : 0;
  // A run is saved before each order, which may never have been mined.
  const mined = await Promise.all(run.orders.map(async (id) => (await market.task(id)) && market.run(id)));
  const orders = mined.filter((order) => order !== undefined);
  const { state, extendedSeconds = 0 } =
    orders.find(({ taskId }) => taskId === lost.taskId)?.leases[lost.index] ?? {};
  const duration = Math.min(
    MAX_RUN_SECONDS,
    Math.max(Math.min(LEAST_SECONDS, lost.duration), lost.duration + extendedSeconds - done),
  );
  const { minProviders: _, ...same } = run.spec;
  const spec = {
    ...(run.leases.length > 1 ? { ...run.spec, site } : { ...same, workers: task.spec.workers }),
    duration,
    after: lost.taskId,
  };
  const firstRate = rateOfAll(orders.slice(0, 1));
  const leases = orders.flatMap((order) => order.leases);
  const extensions = sum(leases.map((lease) => costOf(lease.ratePerHour, lease.extendedSeconds ?? 0)));
  const planned = costOf(firstRate, run.order.duration - 1) + extensions;
  if (task.budget === undefined && sum(orders.map(({ paid }) => paid)) >= planned)
    throw new DekuperError(
      "WRONG_STATE",
      "The run has cost as much as was planned. With a `budget`, it can go on.",
    );
  const rest = run.leases.toSpliced(site, 1);
  const without = rest.map(({ node }) => node);
  // Others may be lost too. The new provider must reach only those that go on.
  const ended = await Promise.all(rest.map((lease) => isClockStopped(market, lease)));
  const members = without.filter((_, at) => !ended[at]);
  const budget = restOf(largerOf(task.budget, run.budget), sum(orders.map(mostCostOf)));
  const mostRate = task.rateCap ?? (task.budget === undefined ? MOST_RISE * firstRate : undefined);
  const rateCap = restOf(mostRate, rateOfAll(rest.filter((_, at) => !ended[at])));
  // The old provider may have lost only one machine, and still have room for a run with fewer workers.
  // One that has delivered a result was only cut off from the others.
  const mayStay = spec.minWorkers !== undefined || state === "completed" || before === undefined;
  const restore = await restoreOf({ ...options, task }, site);
  const hire = async (hasFiles: boolean): Promise<Run> => {
    const work = await sealedWork(key, withRestore(spec, hasFiles), task.prepaid);
    const next = { ...task, ...work, budget, rateCap, restore, choice: withChoice(task.choice, run.choice) };
    const { offers, declined } = await findOffers({ market, links, task: next, members, without, signal });
    const able = offers.filter((offer) => !hasFiles || restoresFiles(offer));
    const [old, others] = split(able, ({ node }) => node === lost.node);
    if (mayStay) others.push(...old);
    if (others.length === 0) {
      const why = declined
        .slice(0, SHOWN)
        .map(({ provider, words }) => `${provider}: ${words}`)
        .join("; ");
      throw new DekuperError("NO_NODE_FITS", `No other provider can go on with the run. ${why}`.trim(), {
        details: { taskId: run.taskId },
        hint: "A higher `rate` or `budget` admits dearer providers. `dekuper run --resume` then goes on.",
        retryable: true,
      });
    }
    return orderLeases({ ...options, task: next, offers: others, members }, async (_, [lease]) => ({
      ...run,
      round: undefined,
      leases: run.leases.with(site, lease),
      orders: [...run.orders, lease.taskId],
    }));
  };
  const hasFiles = restore !== undefined && ranksOfSite(spec, site).some((rank) => restore.outputs[rank]);
  const replaced = await hire(hasFiles).catch((error: unknown) => {
    if (!hasFiles || !isDekuperError(error, "NO_NODE_FITS")) throw error;
    return hire(false);
  });
  await handOver({ ...options, run: replaced }, [site]);
  return replaced;
}

/** Returns what this client has copied of a site. Where it has nothing yet, a resumed run begins as it did before. */
async function restoreOf(options: ReplaceOptions, site: number): Promise<Restore | undefined> {
  const { key, run, task, checkpoints, output, signal } = options;
  const saved = await findSavedWork({ key, run, checkpoints, output, site, signal });
  if (saved === undefined) return task.restore;
  const { outputs } = await guessPlaces(saved, task);
  const hasCheckpoint = saved.checkpoints.flat().some(Boolean);
  return {
    key: saved.key,
    checkpoints: (hasCheckpoint ? saved : (task.restore ?? saved)).checkpoints,
    outputs: outputs.some(Boolean) ? outputs : (task.restore?.outputs ?? []),
  };
}

/** Returns the versions of a task's inputs in buckets. */
const listingsOf = ({ spec }: Pick<Run, "spec">): readonly string[] =>
  (spec.remoteInputs ?? []).filter(needsLinks).map(({ from }) => from);

const sum = (amounts: readonly bigint[]) => amounts.reduce((all, amount) => all + amount, 0n);
/** An extension may have raised the run's budget above the task's. */
const largerOf = (budget: bigint | undefined, raised = 0n) => budget && (raised > budget ? raised : budget);
const restOf = (limit: bigint | undefined, used: bigint) => limit && (limit > used ? limit - used : 0n);
