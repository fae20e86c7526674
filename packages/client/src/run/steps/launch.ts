import { DekuperError, endedBecause, isDekuperError } from "@dekuper/protocol";
import { readMinedOrders } from "../../chain/runs.ts";
import type { ResumableTask } from "../../data/restore.ts";
import { locateVolumes } from "../../data/volumes/project.ts";
import { findOffers } from "../../lease/order/find.ts";
import { offerTaskKey, withKeyPromised } from "../../lease/order/hand-over.ts";
import { totalRateOf } from "../../lease/order/limits.ts";
import { wasOrdered } from "../../lease/order/mining.ts";
import { wasJobAccepted } from "../../lease/order/next-job.ts";
import { noProviderError } from "../../lease/order/no-provider.ts";
import { orderRun } from "../../lease/order/order.ts";
import { rerun, rerunCostOf } from "../../lease/order/rerun.ts";
import type { StartOptions } from "../../lease/order/start-options.ts";
import { isBillingStopped, stopRun } from "../../lease/order/stop.ts";
import { resumeTask } from "../../lease/resume/resume-task.ts";
import type { FoundOffer } from "../../model/offer.ts";
import { leaseAt, leaseKey, type OrderedLease, type Run } from "../../model/run.ts";
import type { PreparedTask } from "../../task/task.ts";
import { askStatus } from "../../transport/status.ts";
import { budgetOf } from "../budget.ts";
import { withoutRefusedNodes } from "../consent/at-order.ts";
import { type HeldMachine, heldMachinesOf } from "../machines/held-machines.ts";
import { namesakesOf, RunExists } from "../namesakes.ts";
import { encryptNote } from "../note.ts";
import type { InternalOverview } from "../overview.ts";
import { isOutsideScope } from "../projects.ts";
import { type RecordAtStage, type RecordHead, type RunRecord, stopRequestOf } from "../record.ts";
import { loadSelectedRecords, runsReusing } from "../record-heads.ts";
import { findSavedWorkById } from "../saved-work.ts";
import { revealSharedSecrets } from "../secrets.ts";
import { restoreTask } from "../stored-task.ts";
import { orderOptionsFor, type StepContext, type SubmittedTask, withoutPendingOrder } from "./context.ts";
import { launchOnHeldMachine } from "./hand-over.ts";
import { inheritFiles, requirePredecessor } from "./inherit.ts";

/** A launch that has found its providers, and has sent them nothing yet. */
export interface FoundLaunch {
  readonly task: PreparedTask;
  readonly offers: readonly FoundOffer[];
  order(how?: Partial<Pick<StartOptions, "offers" | "gang">>): Promise<void>;
}

/** Sends a run's first order, or starts it on a kept machine. `isHeir` is true if another process showed the user the price. */
export async function launch(
  planned: StepContext,
  submitted: SubmittedTask | undefined,
  isHeir: boolean,
): Promise<void> {
  const { account, record } = planned;
  const start = async (machine: HeldMachine): Promise<void> => {
    const { context, attach, task } = await loadTask(planned, submitted);
    const own = withAgreedBudget(await attach(task), record);
    await launchOnHeldMachine(context, own, machine, () => requireNoRival(context, false));
  };
  if (record.terms?.waits && (await heldMachinesOf(account).use(record, start))) return;
  await (await findLaunch(planned, submitted, isHeir)).order();
}

/** Returns a run's task with its saved work, its inherited files and the newest saves of its volumes. */
async function loadTask(planned: StepContext, submitted: SubmittedTask | undefined) {
  const { account, access, record, signal } = planned;
  const chain = await requirePredecessor(planned);
  const loaded =
    submitted?.task ??
    (await withSavedWork(planned, await restoreTask(account, await account.reveal(record), signal)));
  const inheriting = await inheritFiles(planned, loaded, chain);
  if (submitted?.offers !== undefined) return inheriting;
  // Locate the volumes again: a run that was just replaced, or that ran in the meantime, may have saved one.
  return { ...inheriting, task: await locateVolumes(inheriting.task, { ...access, signal }) };
}

/**
 * Throws `RunExists` if another run of this name has begun since the run was admitted. Only the chain shows those of other
 * machines, so a job that sends no order looks only if this machine has another open run of the name. A sweep's lock names its trials.
 */
async function requireNoRival({ account, record }: StepContext, sendsOrder: boolean): Promise<void> {
  if (record.terms?.isAdded || record.trial !== undefined) return;
  const isNamesake = ({ id, name, isAtRest }: RecordHead) =>
    name === record.name && id !== record.id && !isAtRest;
  const namesakes = () =>
    loadSelectedRecords(account.host.store, false, (heads) => heads.filter(isNamesake).slice(0, 1));
  if (!sendsOrder && (await namesakes()).length === 0) return;
  const recent = await account.listRecent();
  const active = namesakesOf(recent, record.name).filter(
    ({ run }) => !isOutsideScope({ record: run.local }, record),
  );
  // Later runs from this machine have passed the same check. An earlier run may have ordered during this run's admission.
  const others = active.filter(({ run: { record: other, state } }: { run: InternalOverview }) =>
    other?.terms === undefined
      ? other?.id !== record.id
      : other.createdAt < record.createdAt && (state === "running" || other.pending),
  );
  if (others.length > 0) throw new RunExists(others, true);
}

export async function findLaunch(
  planned: StepContext,
  submitted: SubmittedTask | undefined,
  isHeir: boolean,
): Promise<FoundLaunch> {
  const { account, record } = planned;
  const { context, attach, task: loaded } = await loadTask(planned, submitted);
  let task = loaded;
  const { reuses } = record;
  if (reuses !== undefined) {
    const order = async (): Promise<void> =>
      launchOnKeptMachine(
        context,
        withAgreedBudget(await attach(task), record),
        await account.load(reuses),
        isHeir,
      );
    return { task, offers: [], order };
  }
  // A waiting or background run cannot prompt the user, so the price that was shown is its limit.
  if (record.terms?.waits || (isHeir && context.confirmRate === undefined))
    task = withAgreedRate(task, record);
  task = await withoutRefusedNodes(context, task);
  const offers = submitted?.offers ?? (await offersFor(context, task));
  const order: FoundLaunch["order"] = async (how) => {
    const limited = withAgreedBudget(await attach(task), record);
    await orderRun({
      ...orderOptionsFor(context, "first", limited, () => requireNoRival(context, true)),
      offers,
      ...how,
    });
    await context.update((now) => ({ ...now, pending: undefined }));
  };
  return { task, offers, order };
}

/** Attaches the saved work to the task of a resumed run. Throws `INPUT_MISSING` if that work is gone. */
export async function withSavedWork(
  context: StepContext,
  task: PreparedTask,
): Promise<PreparedTask & ResumableTask> {
  const { account, access, record, signal } = context;
  if (record.resumes === undefined) return task;
  const saved = await findSavedWorkById(account, record.resumes, {
    earlier: record.terms?.isEarlier,
    previous: record.terms?.isPrevious,
    signal,
  });
  if (saved?.salt === task.spec.salt)
    return (await resumeTask({ ...access, task, saved, after: task.spec.after, signal })).task;
  throw new DekuperError("INPUT_MISSING", "The saved work from which the run resumes cannot be found.", {
    hint: "Its provider does not answer, or has deleted it.",
    retryable: true,
  });
}

function withAgreedRate<Task extends PreparedTask>(task: Task, { terms }: RunRecord): Task {
  if (terms?.ratePerHour === undefined) return task;
  const agreed = BigInt(terms.ratePerHour);
  return task.rateCap !== undefined && task.rateCap < agreed ? task : { ...task, rateCap: agreed };
}

/** Applies the default budget. The search for offers does without it, because it would size the workers to fit a budget. */
const withAgreedBudget = <Task extends PreparedTask>(task: Task, record: RunRecord): Task => ({
  ...task,
  budget: budgetOf(record),
});

async function offersFor(context: StepContext, task: PreparedTask): Promise<readonly FoundOffer[]> {
  const { access, record, signal, onSearched, ticket, isInGang } = context;
  const found = await findOffers({ ...access, task, signal, onSearched, ticket: ticket?.id, isInGang });
  const [first] = found.offers;
  if (first === undefined) throw noProviderError(task, found.declined);
  const rate = totalRateOf(found.offers.slice(0, found.hires));
  const isDearer = rate > BigInt(record.terms?.ratePerHour ?? rate);
  if (isDearer && (await context.confirmRate?.(first, rate)) === false)
    throw new DekuperError(
      "NOT_ALLOWED",
      `${first.provider} asks more than you agreed to, so nothing was ordered.`,
    );
  return found.offers;
}

async function launchOnKeptMachine(
  context: StepContext,
  task: PreparedTask,
  before: RunRecord,
  isHeir: boolean,
): Promise<void> {
  const { account, access, record } = context;
  const others = (await account.recent(runsReusing(before.id))).filter(
    ({ id, reuses, run }) => id !== record.id && reuses === before.id && run,
  );
  if (before.run === undefined || stopRequestOf(before) || others.length > 0)
    throw new DekuperError("WRONG_STATE", "The machine is no longer kept.", {
      details: { reason: "not-kept" },
    });
  // The later the run starts, the more time its lease needs.
  const cost = isHeir && (await rerunCostOf(access.market, leaseAt(before.run, 0), task));
  if (cost && cost.seconds > 0 && cost.atMost > BigInt(record.terms?.atMost ?? cost.atMost))
    throw new DekuperError("NOT_ALLOWED", "By now the kept machine may cost more than you agreed to.", {
      hint: "Submit the task again.",
    });
  await rerun({
    ...orderOptionsFor(context, "rerun", task),
    run: revealSharedSecrets({ ...before.run, specDigest: undefined }, task, access.key),
  });
  await context.update((now) => ({ ...now, pending: undefined }));
}

/**
 * Finds out whether the pending order was mined, and gives its nodes their key. After a move it stops the old lease, or the new
 * one if the move was cancelled.
 */
export async function settlePendingOrder(context: StepContext<RecordAtStage<"ordering">>): Promise<void> {
  const { access, record, signal } = context;
  const { market } = access;
  const { pending, run } = record;
  const isMined = await (pending.kind === "rerun" ? wasRerunAccepted(context, run) : confirmOrder(context));
  if (isMined && pending.kind === "move") {
    const current = new Set(run.leases.map(leaseKey));
    const isMoved = current.has(leaseKey(pending.lease));
    const leases = (await readMinedOrders(market, run.orders))
      .flatMap((order) => order.leases)
      .filter((lease) => lease.state === "running" && !current.has(leaseKey(lease)));
    const why = isMoved ? endedBecause("moved") : undefined;
    if (leases.length > 0) await stopRun({ ...access, run: { leases }, now: !isMoved, why, signal });
  }
  await context.update((now) => {
    if (now.pending?.lease.taskId !== pending.lease.taskId) return now;
    return isMined ? { ...now, pending: undefined } : withoutPendingOrder(now);
  });
}

/** Tells whether the pending order was mined. Its nodes are billed from then on, so they get their key before anything else. */
async function confirmOrder(context: StepContext<RecordAtStage<"ordering">>): Promise<boolean> {
  const { account, access, record, signal } = context;
  const { pending, run, vacancies } = record;
  const isWanted = (lease: OrderedLease): boolean =>
    lease.taskId === pending.lease.taskId && !vacancies[leaseKey(lease)] && !stopRequestOf(record);
  const leases = run.leases.filter(isWanted);
  const isMined = () => wasOrdered(access.market, pending.lease, signal);
  if (!(await withKeyPromised({ ...access, signal }, leases, isMined))) return false;
  const noteFor: StartOptions["noteFor"] = (own, site) => encryptNote(account, record, own, site);
  const offers = leases.map((lease) =>
    offerTaskKey({ ...access, run, noteFor, signal }, run.leases.indexOf(lease)),
  );
  await Promise.allSettled(offers); // the run's watch repeats a failed delivery, and reports it
  return true;
}

/** Tells whether a kept or held machine has accepted the run. */
async function wasRerunAccepted(
  { access: { market, links }, record, signal }: StepContext<RecordAtStage<"ordering">>,
  { round }: Run,
): Promise<boolean> {
  const { lease } = record.pending;
  if (lease.job !== undefined) return wasJobAccepted(links, lease, signal);
  try {
    return (await askStatus(links, lease, signal)).round === round;
  } catch (error) {
    // Assume that a silent provider accepted the run. The watch will give up on it, and it will be replaced.
    signal.throwIfAborted();
    return !isDekuperError(error, "NOT_FOUND") && !(await isBillingStopped(market, lease));
  }
}
