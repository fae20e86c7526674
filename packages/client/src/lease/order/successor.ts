/**
 * The logic that moves and replacements share. A successor is the provider that takes over one site of a run under a new
 * order. It must run the same task with the same inputs, and gets only what remains of the run's time and budget.
 */

import {
  buildSize,
  costOf,
  DekuperError,
  inTaskFile,
  MAX_RUN_SECONDS,
  type Message,
  msg,
  needsLinks,
  onCommandLine,
  setting,
  type TaskSpec,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { costBeforeJob } from "../../chain/job-costs.ts";
import { maxOrderCostOf, type RunSummary, readMinedOrders } from "../../chain/runs.ts";
import { allowedSecondsOf, commandDeadlineOf } from "../../chain/time-limit.ts";
import type { ResumableTask } from "../../data/restore.ts";
import { locateVolumes } from "../../data/volumes/project.ts";
import { budgetAfter } from "../../model/budget.ts";
import type { DeclinedOffer } from "../../model/offer.ts";
import { mergeProviderChoices } from "../../model/provider-choice.ts";
import type { OrderedLease, Run } from "../../model/run.ts";
import { leaseAt } from "../../model/run.ts";
import { savedProgressOf } from "../../model/steps.ts";
import type { PreparedTask } from "../../task/task.ts";
import { defaultMarginOf, totalRateOf } from "./limits.ts";
import { firstToBeFree, newestOtherProtocol } from "./no-provider.ts";
import type { StartOptions } from "./start-options.ts";
import { isBillingStopped } from "./stop.ts";

/** Minimum time limit of the new lease, in seconds. */
const MIN_DURATION_SECONDS = 60;
/** Maximum number of declined offers in an error. */
const MAX_SHOWN_OFFERS = 8;

export interface SuccessorOptions extends Omit<StartOptions, "offers"> {
  readonly run: Run;
  /** The site whose provider changes. Default: 0. */
  readonly site?: number | undefined;
  /** The run's task. If it is prepared again after a restart, it needs the run's salt: see `prepareTask`. */
  readonly task: PreparedTask & ResumableTask;
  /** @internal Returns what the budget must pay besides the run's leases, if the successor's command runs for this long. */
  readonly overheadFor?: ((seconds: number) => Promise<bigint>) | undefined;
}

/** The spec and the remaining limits for the next provider of one site. */
export interface SuccessorPlan {
  readonly spec: TaskSpec;
  readonly limits: Pick<PreparedTask, "budget" | "rateCap" | "choice" | "sizing">;
  /** The nodes of the other sites. `members` lists those that are still running. */
  readonly without: readonly Address[];
  readonly members: readonly Address[];
  /** True if the old lease has a result, or was never mined. */
  readonly isBlameless: boolean;
  /** The Unix time at which the old lease's billing ended, if it has. */
  readonly endedAt?: number | undefined;
}

export function currentLeaseOf({ run, site = 0 }: Pick<SuccessorOptions, "run" | "site">): OrderedLease {
  return leaseAt(run, site);
}

/**
 * Returns the task with the newest copies of its volumes. Throws `INPUT_CHANGED` if it has changed since the run began.
 * For `lost`, see `locateVolumes`.
 */
export async function requireUnchangedTask(
  options: SuccessorOptions,
  lost?: Address,
): Promise<SuccessorOptions["task"]> {
  const { run, signal } = options;
  const runs = { all: async () => [run] };
  const unasked = lost && options.links.isSilent(lost) ? [lost] : [];
  const search = { ...options, runs, lost, unasked };
  const task = await locateVolumes(options.task, search);
  const tree = await task.inputs?.sealed(signal);
  const isSame =
    tree?.content === run.inputs?.content && storageFingerprint(task) === storageFingerprint(run);
  if (task.spec.salt === run.spec.salt && isSame) return task;
  throw new DekuperError(
    "INPUT_CHANGED",
    "The task's files, `volumes` or `checkpoints` have changed since the run began.",
    {
      details: { taskId: run.taskId },
      hint: msg`The next provider gets them from this machine. Put them back as they were, or resume with the new ones${onCommandLine(": `dekuper run --resume`")}.`,
    },
  );
}

/**
 * Computes the time and budget left for a successor. `doneAt` is the Unix time up to which the old lease's work is
 * preserved, and `paidUntil` is when its billing will stop, if it is still running. Throws `WRONG_STATE` if the budget
 * is used up.
 */
export async function planSuccessor(
  options: SuccessorOptions,
  doneAt = 0,
  paidUntil?: number,
): Promise<SuccessorPlan> {
  const { market, run, task, site = 0 } = options;
  const old = currentLeaseOf(options);
  const orders = await readMinedOrders(market, run.orders);
  const order = orders.find(({ taskId }) => taskId === old.taskId);
  const own = order?.leases[old.index];
  const left =
    order === undefined
      ? old.duration
      : Math.min(commandDeadlineOf(run, old, order) - doneAt, allowedSecondsOf(run, old, order));
  const duration = Math.min(MAX_RUN_SECONDS, Math.max(Math.min(MIN_DURATION_SECONDS, old.duration), left));
  const { minProviders: _, perGpu: _perGpu, ...same } = run.spec;
  const spread = run.leases.length > 1 ? { ...run.spec, site } : { ...same, workers: task.spec.workers };
  const rest = run.leases.toSpliced(site, 1);
  // Other sites may be lost too. The new provider needs to reach only those that are still running.
  const ended = await Promise.all(rest.map((lease) => isBillingStopped(market, lease)));
  const going = rest.filter((_, at) => !ended[at]);
  // However long a move takes, the old lease bills only until its end. One that was just stopped ends with its first minute.
  const { endsAt } = (own?.state === "running" && (await market.lease(old.taskId, old.index))) || {};
  const ownEnd = endsAt === undefined ? paidUntil : Math.min(endsAt, paidUntil ?? endsAt);
  const mostCost = (order: RunSummary): bigint =>
    maxOrderCostOf({
      ...order,
      leases: order.leases.map((one) => (one === own ? { ...one, endedAt: one.endedAt ?? ownEnd } : one)),
    });
  const overhead = (await options.overheadFor?.(duration)) ?? 0n;
  const { remaining: budget } = budgetAfter(
    effectiveBudget(task.budget, run.budget) ?? impliedBudget(run, orders),
    sum(orders.map(mostCost)) - costBeforeJob(run, orders) + overhead,
  );
  if (budget === 0n)
    throw new DekuperError("WRONG_STATE", msg`The run has used up its ${setting("budget")}.`, {
      details: { limit: "budget" },
    });
  // The successor's workers must not be larger than in the first order, because download limits are based on that size.
  const before = { ...buildSize((kind) => run.spec.resources[kind]), isOld: old.fit?.oldCuda !== undefined };
  // Inherited files have other trees once they come from the user's copy.
  const { inherits, runInputs, perGpu } = task.spec;
  return {
    spec: {
      ...spread,
      ...(inherits && runInputs && { runInputs }),
      ...(perGpu && { perGpu }),
      duration,
      after: predecessorOf(run, old),
    },
    limits: {
      budget,
      rateCap: budgetAfter(task.rateCap, totalRateOf(going)).remaining,
      choice: mergeProviderChoices(task.choice, run.choice),
      sizing: run.sizing && { ...run.sizing, volumesMiB: task.sizing?.volumesMiB, before },
    },
    without: rest.map(({ node }) => node),
    members: going.map(({ node }) => node),
    isBlameless: own === undefined || own.state === "completed",
    endedAt: own?.endedAt,
  };
}

/**
 * Returns the order that a successor follows: the old lease's, or that of a move that has been rolled back since. A task's id
 * derives from its spec, so another try would otherwise repeat an id that the chain has already used.
 */
function predecessorOf({ orders, leases, former = [] }: Run, old: OrderedLease): Hex {
  const served = new Set([...leases, ...former].map(({ taskId }) => taskId));
  return orders.findLast((taskId) => taskId === old.taskId || !served.has(taskId)) ?? old.taskId;
}

/** Returns the run's record with a new lease in place of the site's current one. */
export function withSuccessor(run: Run, site: number, lease: OrderedLease, isMoved = false): Run {
  const { taskId, index, job, node, provider, progress, reached: before } = currentLeaseOf({ run, site });
  const reached = (lease.checkpoint ?? lease.output) && savedProgressOf(progress, before);
  const old = {
    taskId,
    index,
    ...(job && { job }),
    node,
    provider,
    site,
    isMoved,
    ...(progress && { progress }),
  };
  return {
    ...run,
    round: undefined,
    leases: run.leases.with(site, { ...lease, ...(reached && { reached }) }),
    orders: [...run.orders, lease.taskId],
    former: [...(run.former ?? []), old],
  };
}

export function noSuccessorError(
  { taskId }: Run,
  declined: readonly DeclinedOffer[],
  outcome: Message,
): DekuperError {
  const untrusted = declined.some(({ distrust }) => distrust === "stranger" || distrust === "lapsed");
  const hint = untrusted
    ? msg`${onCommandLine("`dekuper trust add NODE` admits another provider. ")}${outcome}`
    : outcome;
  const why = declined
    .slice(0, MAX_SHOWN_OFFERS)
    .flatMap(
      ({ provider, words, parts }, index) => msg`${index === 0 ? " " : "; "}${provider}: ${parts ?? words}`,
    );
  const { freeAt, isForNow = false } = firstToBeFree(declined) ?? {};
  const { protocol } = (!isForNow && newestOtherProtocol(declined)) || {};
  return new DekuperError("NO_NODE_FITS", msg`No other provider can take over the run.${why}`, {
    details: {
      taskId,
      isForNow: isForNow || declined.some(({ distrust }) => distrust === "unverified"),
      ...(untrusted && { untrusted }),
      ...(freeAt && { freeAt }),
      ...(protocol && { protocol }),
      ...(declined.some(({ limit }) => limit === "budget") && { limit: "budget" }),
    },
    hint: declined.some(({ exceedsLimit }) => exceedsLimit)
      ? msg`A higher ${inTaskFile("`rate`")} or ${setting("budget")} admits dearer providers, from the next ${onCommandLine("`dekuper run --resume`", "resume")} on. Until then, the rest of the first budget counts. ${hint}`
      : hint,
    retryable: true,
  });
}

/**
 * Returns a comparison key for the storage that a successor can access only through the local task: the versions of bucket
 * inputs, the volumes, and the checkpoint bucket.
 */
const storageFingerprint = ({ spec }: Pick<Run, "spec">): string =>
  JSON.stringify([
    (spec.remoteInputs ?? []).filter(needsLinks).map(({ from }) => from),
    spec.volumes,
    spec.checkpoints,
  ]);

const sum = (amounts: readonly bigint[]) => amounts.reduce((all, amount) => all + amount, 0n);
/** The run's budget is the default one if the task has none, and an extension may have raised it above the task's. */
const effectiveBudget = (ofTask: bigint | undefined, ofRun: bigint | undefined) =>
  (ofRun ?? 0n) > (ofTask ?? 0n) ? ofRun : ofTask;

/** Returns the default budget of a run that has recorded none, from its first order and its extensions. */
function impliedBudget({ order, leases }: Run, orders: readonly RunSummary[]): bigint {
  const extensions = orders.flatMap(({ leases }) =>
    leases.map((lease) => costOf(lease.ratePerHour, lease.extendedSeconds ?? 0)),
  );
  const planned = costOf(orders[0]?.ratePerHour ?? totalRateOf(leases), order.duration) + sum(extensions);
  return planned + defaultMarginOf(planned);
}
