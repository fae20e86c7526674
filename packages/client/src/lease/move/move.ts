import {
  costOf,
  DekuperError,
  type Digest,
  endedBecause,
  inTaskFile,
  isDekuperError,
  leaseSeconds,
  loadingSeconds,
  msg,
  onCommandLine,
  type RunStatus,
  ranksOfSite,
  restartOutputOf,
  savingSeconds,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import { poll } from "../../base/polling.ts";
import type { RestoreData } from "../../data/restore.ts";
import { openTrees, type SavedTrees } from "../../data/saved-tree.ts";
import { budgetAfter } from "../../model/budget.ts";
import { describeEnd } from "../../model/end-messages.ts";
import { kindOfReason } from "../../model/ends.ts";
import { taskKeyOf } from "../../model/keys.ts";
import { type OrderedLease, type Run, withProgress } from "../../model/run.ts";
import { connectionsFor } from "../../transport/trust-gate.ts";
import { distributeTaskKey, sendTaskKey } from "../order/hand-over.ts";
import { describeExceededLimit } from "../order/limits.ts";
import { orderLeases } from "../order/order.ts";
import { keepReady } from "../order/prepare.ts";
import { stopRun } from "../order/stop.ts";
import {
  currentLeaseOf,
  noSuccessorError,
  planSuccessor,
  requireUnchangedTask,
  type SuccessorOptions,
  type SuccessorPlan,
  withSuccessor,
} from "../order/successor.ts";
import { hasCommandStarted, stallReasonOf } from "../watch/standstill.ts";
import { prepareDestination } from "./destination.ts";
import { needsOldPrepayment, overlapDeadline, overlapSeconds } from "./funding.ts";
import { askStatusWithRetry, PausedLease, requireUnfinished } from "./paused-lease.ts";
import { streamSnapshot } from "./stream.ts";

export interface MoveOptions extends SuccessorOptions {
  /** The node to move to, which the run's provider filters must allow. Default: the best offer. */
  readonly to?: Address | undefined;
  /** Called when the commands are told to save, and when they run at the new provider. */
  readonly onStage?: ((stage: "saving" | "started") => void) | undefined;
  /**
   * @internal Allows ending the old lease first, if its prepayment is needed for the new one. The run must have a supervisor,
   * which finds a provider if the move fails after that.
   */
  readonly mayEndFirst?: boolean | undefined;
}

const POLL_MS = 100;

/**
 * Moves one site of a run to another provider, within the run's remaining time and budget. It prepares the new provider,
 * lets the commands save as they would on any stop, streams their checkpoint and files from pod to pod, starts them there,
 * and ends the old lease. This also works for a run that a provider has drained or preempted.
 *
 * If the move fails, the run continues at the old provider, and the error's `details.wasPaused` says whether its commands
 * restart. Change only one of a run's providers at a time.
 */
export async function moveRun(given: MoveOptions): Promise<Run> {
  const { market, links, run, site = 0, onStage, signal } = given;
  const old = currentLeaseOf(given);
  const status = await askStatusWithRetry(links, old, signal);
  requireUnfinished(status);
  // The final snapshot is copied out of the pods through the node's own disk.
  if (status.isDiskFull === true)
    throw new DekuperError(
      "DISK_FULL",
      `The disk of ${old.provider} is full, so it cannot take the run's last save.`,
      {
        hint: msg`The run continues where it is. ${onCommandLine("Copy files with `dekuper cp`, and move", "Move")} it when there is room.`,
        retryable: true,
      },
    );
  const options = { ...given, task: await requireUnchangedTask(given) };
  // The next snapshot is about as large as the last. It is copied to the new node, and then between that node's workers.
  const savedBytes = (status.checkpoint?.size ?? 0) + (status.output?.size ?? 0);
  const succession = await currentSuccessorPlan(options, status, 2 * savedBytes);
  const paused = new PausedLease(links, old);
  const waiting = new AbortController();
  let moved: Run | undefined;
  let [wasPaused, isEnded] = [false, false];
  let affordableUntil = Number.POSITIVE_INFINITY; // in milliseconds of this machine's clock
  const save = (): Promise<RunStatus> => {
    if (!wasPaused) onStage?.("saving");
    wasPaused = true;
    const bytes = run.spec.resources.storageMiB * 2 ** 20 * old.workers;
    return paused.save(savingSeconds(run.spec) + loadingSeconds(bytes), signal);
  };
  const endOldLease = (): Promise<void> =>
    stopRun({ market, links, run: { leases: [old] }, why: endedBecause("moved"), signal });
  const freeFunds = async (prepayment: bigint): Promise<void> => {
    // A lease whose command has not started has no snapshot that would outlast it.
    if (!given.mayEndFirst || isEnded || status.attempt === 0 || status.phase === "over") return;
    const paidUntil = succession.now + overlapSeconds(savedBytes);
    if (!(await needsOldPrepayment(market, run.consumer, { ...old, paidUntil }, prepayment))) return;
    const saved = await save();
    await readRestoreData(options, saved); // throws if the snapshot is incomplete, while the run can still stay
    await paused.commit(saved);
    isEnded = true;
    await endOldLease();
  };
  try {
    const destination = await prepareDestination(options, succession, status, freeFunds);
    void keepReady(destination, waiting.signal);
    let isSaved = false;
    const { choice } = succession.limits;
    const streaming = streamSnapshot(
      connectionsFor(links, choice),
      old,
      destination,
      () => isSaved,
      waiting.signal,
    );
    const saved = await save();
    isSaved = true;
    const task = {
      ...destination.task,
      restore: await readRestoreData(options, saved),
    };
    await streaming;
    const order = {
      isHurried: true,
      ...options,
      task,
      offers: [destination.offer],
      members: succession.members,
      confirmProvider: undefined,
    };
    moved = await orderLeases(order, async (_, [lease]) => {
      // Check the budget again, because the old provider kept billing while the new one was being prepared.
      const { limits, now, paidUntil } = await currentSuccessorPlan(
        options,
        status,
        lease.restoredBytes ?? 0,
      );
      const words = describeExceededLimit({ ...task, ...limits }, lease.ratePerHour, await market.token());
      if (words !== undefined) throw noSuccessorError(run, [{ ...lease, words, isForNow: false }], "");
      if (limits.budget !== undefined && saved.phase !== "over") {
        const spare = budgetAfter(
          limits.budget,
          costOf(lease.ratePerHour, leaseSeconds(task.spec)),
        ).remaining;
        affordableUntil = Date.now() + 1000 * (overlapDeadline(paidUntil, spare, old.ratePerHour) - now);
      }
      await paused.commit(saved);
      moved = withSuccessor(
        withProgress({ ...run, ...(choice && { choice }) }, site, saved),
        site,
        lease,
        true,
      );
      return moved;
    });
    await Promise.all([
      distributeTaskKey({ ...options, run: moved }, [site]),
      notifyOtherSites(options, moved),
    ]);
    await waitForCommandStart(options, currentLeaseOf({ run: moved, site }), async () => {
      // The start takes longer than estimated. Both nodes have the snapshot, so only the quick way back is lost.
      if (isEnded || Date.now() < affordableUntil) return;
      isEnded = true;
      await endOldLease().catch(() => paused.release()); // without renewals, the node ends the lease by itself
    });
  } catch (error) {
    if (!wasPaused) throw withOverlapHint(error, succession.paidUntil - succession.now);
    await rollBackMove(options, paused, moved);
    if (!isDekuperError(error)) throw error;
    const next = given.mayEndFirst
      ? "The run continues from its save at the next free provider."
      : msg`${onCommandLine("`dekuper run --resume`", "Resuming")} continues from its save.`;
    const hint = isEnded
      ? msg`The lease at ${old.provider} was ended to pay for the move. ${next}`
      : error.code === "WRONG_STATE"
        ? error.parts.hint
        : msg`${error.parts.hint}${error.hint && " "}The run stays at ${old.provider}.`;
    throw new DekuperError(error.code, error.parts.message, {
      details: { ...error.details, wasPaused: true },
      hint,
      cause: error,
    });
  } finally {
    waiting.abort();
    paused.release();
  }
  onStage?.("started");
  // If this fails, the node ends the lease by itself within a minute.
  await endOldLease().catch(() => undefined);
  return moved;
}

/** Explains why a budget has less left for the new provider than the run's cost so far suggests. */
function withOverlapHint(error: unknown, seconds: number): unknown {
  if (!isDekuperError(error) || error.details.limit !== "budget" || seconds < 2 * overlapSeconds(0))
    return error;
  const minutes = `${Math.round(seconds / 60)}`;
  return new DekuperError(error.code, error.parts.message, {
    details: error.details,
    retryable: error.retryable,
    hint: msg`Moving the saved files may take ${minutes} minutes, for which the old provider still bills. ${error.parts.hint}`,
  });
}

/** `bytes` is the data that is yet to be copied or loaded while the old provider bills. */
async function currentSuccessorPlan(
  options: MoveOptions,
  status: RunStatus,
  bytes: number,
): Promise<SuccessorPlan & { readonly now: number; readonly paidUntil: number }> {
  // On an idle chain, the latest block's timestamp lags behind the real time.
  const now = Math.max(Number((await options.market.head()).timestamp), Math.floor(Date.now() / 1000));
  const paidUntil = now + overlapSeconds(bytes);
  return {
    ...(await planSuccessor(options, Math.min(now, savedUntil(status) ?? now), paidUntil)),
    now,
    paidUntil,
  };
}

/**
 * Returns the Unix time up to which an ended lease's work is saved. The time after that, spent on lost steps or on waiting
 * for a provider, does not count against the run's time limit.
 */
export function savedUntil({ result, ended, checkpoint, output }: RunStatus): number | undefined {
  const endedAt = result?.statement.endedAt;
  if (endedAt === undefined || kindOfReason(ended) !== "preempted") return endedAt;
  return Math.min(endedAt, (checkpoint ?? output)?.takenAt ?? 0); // the notice may have been too short for a last save
}

/** Reads the file indexes of the old node's snapshot. Throws if the snapshot omits files because they were too large. */
async function readRestoreData(options: MoveOptions, status: RunStatus): Promise<RestoreData> {
  const { checkpoint, fallback } = status;
  const { links, run, site = 0, signal } = options;
  const { node } = currentLeaseOf(options);
  const key = taskKeyOf(options.key, run.spec.salt);
  const open = async (bundle?: Digest): Promise<SavedTrees> =>
    bundle === undefined ? [] : openTrees(key, bundle, (name) => links.get(node, name, signal), node);
  const [own, files] = await Promise.all([open(checkpoint?.digest), open(restartOutputOf(status))]);
  const left = [...own, ...files]
    .flatMap((tree) => tree?.index.skipped ?? [])
    .find(({ reason }) => reason === "too-large");
  if (left !== undefined)
    throw new DekuperError(
      "OUTPUT_UNREADABLE",
      msg`A move would lose ${JSON.stringify(left.path)}: the run's files are larger than ${inTaskFile("`output.maxSize`")}.`,
      { hint: msg`Delete some ${onCommandLine("with `dekuper shell`", "in a shell")}.` },
    );
  const [first = 0] = ranksOfSite(run.spec, site);
  const atSite = (checkpoint: SavedTrees, output: SavedTrees): NonNullable<RestoreData["fallback"]> => ({
    checkpoints: run.leases.map((_, at) => (at === site ? checkpoint : [])),
    outputs: [...Array<undefined>(first), ...output],
  });
  return {
    key,
    ...atSite(own, files),
    fallback:
      fallback && atSite(await open(fallback.checkpoint?.digest), await open(fallback.output?.digest)),
  };
}

/** Tells the run's other providers about the site's new node. `watchRun` later informs any that are unreachable. */
async function notifyOtherSites(
  { market, links, key, otherKeys, site = 0 }: MoveOptions,
  run: Run,
): Promise<void> {
  const telling = { market, links, key, otherKeys, run, signal: timeoutSignal(20_000) };
  // The run's watch repeats a failed delivery, and reports it.
  await Promise.allSettled(run.leases.map((_, other) => other !== site && sendTaskKey(telling, other)));
}

async function waitForCommandStart(
  { links, run: { spec }, signal }: MoveOptions,
  lease: OrderedLease,
  onWaiting: () => Promise<void>,
): Promise<void> {
  const load = {
    inputBytes: spec.inputBytes + (lease.restoredBytes ?? 0),
    isPrivate: spec.login !== undefined,
    silentFor: 0,
    idle: 0,
  };
  const since = Date.now();
  const hasStarted = async (): Promise<boolean> => {
    const status = await askStatusWithRetry(links, lease, signal);
    if (hasCommandStarted(status.phase) && status.attempt > 0) return true;
    if (status.phase === "over")
      throw new DekuperError(
        "NO_NODE_FITS",
        `${lease.provider} did not start the run. ${describeEnd(status)}`,
      );
    if (stallReasonOf(status.phase, { ...load, waitingFor: (Date.now() - since) / 1000 }) !== undefined)
      throw new DekuperError("TIMED_OUT", `${lease.provider} did not start the run in time.`);
    await onWaiting();
    return false;
  };
  await poll(hasStarted, { everyMs: POLL_MS, signal });
}

/** Resumes the run at the old provider. `moved` is the run with the new lease, if that lease may have been ordered. */
async function rollBackMove(
  options: MoveOptions,
  paused: PausedLease,
  moved: Run | undefined,
): Promise<void> {
  const { market, links, store, run, site } = options;
  if (moved !== undefined) {
    const leases = [currentLeaseOf({ run: moved, site })];
    // This fails for an order that was never mined.
    await stopRun({ market, links, run: { leases }, now: true }).catch(() => undefined);
    await store.save({ ...run, orders: moved.orders });
    await notifyOtherSites(options, run);
  }
  await paused.resume().catch(() => undefined); // the pause also ends by itself
}
