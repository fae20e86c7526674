import {
  DekuperError,
  formatBytes,
  isDekuperError,
  KEPT_SECONDS,
  MIN_PRIVATE_WORK_BYTES,
} from "@dekuper/protocol";
import { timeoutSignal } from "../../base/clock.ts";
import { readMinedOrders } from "../../chain/runs.ts";
import { type FetchedRun, fetchRun } from "../../data/fetch-result.ts";
import {
  acknowledgeResult,
  type CheckpointDestination,
  type SiteStatuses,
} from "../../data/final-checkpoint.ts";
import { isLocalDiskFull, type ResultSink } from "../../data/sink.ts";
import { conflictWarningsAfterRun } from "../../data/volumes/warnings.ts";
import { formatPathList } from "../../lease/resume/resume-task.ts";
import type { RunEvent } from "../../lease/watch/watch-options.ts";
import { describeEnd, describeStop } from "../../model/end-messages.ts";
import {
  END_RULES,
  type EndReport,
  endKindOf,
  endRuleOf,
  isTakenBack,
  kindOfReason,
} from "../../model/ends.ts";
import { type KnownRun, leaseKey } from "../../model/run.ts";
import { briefRestartOf, savedProgressOf } from "../../model/steps.ts";
import { storedError } from "../../model/stored-error.ts";
import { isSuccess, judgeEnd } from "../../model/verdict.ts";
import type { Delivery } from "../host.ts";
import { mayShareMachine } from "../machines/fit.ts";
import { heldMachinesOf } from "../machines/held-machines.ts";
import { awaitGuests } from "../machines/shared-gpu.ts";
import { isPassingDeliveryError } from "../plan.ts";
import { readProvenance, repeatableRunOf } from "../provenance/read.ts";
import {
  isLaunchedHere,
  type RecordAtStage,
  type RunEnd,
  type RunRecord,
  requireOrdered,
  requireStage,
  runOf,
  stopRequestOf,
  unassignedSitesOf,
} from "../record.ts";
import { pruneCheckpointsAtEnd } from "../superseded.ts";
import { recordVolumeSaves } from "../volume-records.ts";
import { checkpointLeftError, collectFinalCheckpoints } from "./collect-checkpoints.ts";
import { emitMessage, type StepContext } from "./context.ts";
import {
  type CheckpointDelivery,
  deliverFinalCheckpoint,
  describeStoredCheckpoint,
} from "./deliver-checkpoint.ts";

type RunOverEvent = RunEvent & { readonly kind: "over" };

/** How long to wait for a silent provider that may have a result, in seconds. */
const RESULT_WAIT_SECONDS = 600;
/** The timeout for checking an ended run's volumes for conflicts. */
const CONFLICT_CHECK_TIMEOUT_MS = 10_000;

/** Records how a run has ended. */
export async function recordRunEnd(context: StepContext): Promise<void> {
  const over = await context.watch?.conclude();
  const at = context.account.now();
  const isUnseen =
    over !== undefined &&
    (over.status?.result ?? over.status?.left) === undefined &&
    !stopRequestOf(context.record);
  const isAwaited = isUnseen && (isOnLostKeptMachine(context.record) || (await hasResultOnChain(context)));
  const { attempts } = context.watch?.sites[0]?.status ?? {};
  const { handOver, extendedSeconds } = over?.status ?? {};
  const recorded = context.update((record) => {
    if (record.end !== undefined) return record;
    const reached = savedProgressOf(attempts && { attempts, at }, record.run?.leases[0]?.reached);
    const history = {
      isResumed: record.resumes !== undefined,
      hasMoved: Boolean(record.run?.former?.length),
    };
    const briefRestart = attempts && briefRestartOf({ attempts, at }, history);
    const signed = history.hasMoved ? undefined : over?.status?.result?.statement;
    const end = {
      ...endOf(record, over, at),
      ...(signed?.startedAt && {
        seconds: signed.endedAt - Math.min(signed.startedAt, attempts?.[0]?.from ?? signed.startedAt),
      }),
      ...(reached && { reached }),
      ...(briefRestart && { briefRestart }),
      ...(isAwaited && { askUntil: at + RESULT_WAIT_SECONDS }),
    };
    const held = handOver && record.run && { run: { ...record.run, handOver: { at: handOver.at } } };
    return { ...record, ...held, end, warmUntil: over?.status?.keepsUntil };
  });
  const { account, record: holder } = context;
  if (handOver?.isTaken === false && mayShareMachine(holder))
    heldMachinesOf(account).offer({ holder, hold: { ...handOver, extendedSeconds }, recorded });
  const { end } = await recorded;
  if (over !== undefined) context.emit({ ...over, words: end?.words ?? over.words });
}

/** A kept machine's lease outlasts its runs, so the chain cannot tell whether this one has a result. */
const isOnLostKeptMachine = (record: RunRecord): boolean =>
  record.run?.spec?.keep !== undefined && unassignedSitesOf(record).some((site) => site?.kind === "lost");

/** Tells whether the chain has a result for any of the run's current leases. */
async function hasResultOnChain({ access, record }: StepContext): Promise<boolean> {
  const { leases } = requireOrdered(record);
  const orders = await readMinedOrders(
    access.market,
    leases.map(({ taskId }) => taskId),
  );
  const own = new Set(leases.map(leaseKey));
  return orders
    .flatMap((order) => order.leases)
    .some((one) => one.state === "completed" && own.has(leaseKey(one)));
}

/** Works out how a run ended. `over` is undefined if the run was not being watched. */
function endOf(record: RunRecord, over: RunOverEvent | undefined, at: number): RunEnd {
  const request = stopRequestOf(record);
  const run = runOf(record);
  if (run === undefined) {
    const error = request ? undefined : record.retries.hire?.error;
    if (error === undefined) return { kind: "cancelled", words: END_RULES.cancelled.words ?? "", at };
    return { kind: "not-ordered", words: error.message, error, at };
  }
  const { status } = over ?? {};
  const outcome = status?.result?.statement.outcome;
  const isCut = outcome === undefined || outcome === "Stopped" || outcome === "CutOff";
  if (request !== undefined && isCut) {
    const ended = request.why;
    return { kind: kindOfReason(ended) ?? "stopped", words: describeStop(ended), outcome, ended, at };
  }
  const [site = -1, unassigned] =
    [...unassignedSitesOf(record).entries()].find(([, one]) => one !== undefined) ?? [];
  const lease = run.leases[site];
  const { error } = (lease && record.retries[`replace ${leaseKey(lease)}`]) ?? {};
  const kind = (isCut && unassigned?.kind) || endKindOf(status);
  const cause = isTakenBack(kind) ? `${describeStop(status?.ended)} ` : "";
  // If no replacement was sought, the provider's own reason says more.
  const isUnreplaced = isCut && error?.details.isUnfollowed !== true;
  return {
    kind,
    words: (isUnreplaced && error && cause + error.message) || (over?.words ?? describeEnd(status)),
    outcome,
    ended: status?.ended,
    at,
  };
}

/**
 * Corrects the end of a run whose result came too late for its supervisor, as after a silence of its provider. Returns the
 * same record if there is nothing to correct. `at` is the Unix time to record for a run that has no end yet.
 */
export function withSignedEnd(
  record: RunRecord,
  status: EndReport | undefined,
  at = record.end?.at,
): RunRecord {
  const { outcome, reached, briefRestart } = record.end ?? {};
  if (outcome !== undefined || status?.result === undefined || at === undefined) return record;
  const end = endOf(record, { kind: "over", status, words: describeEnd(status) } as RunOverEvent, at);
  return { ...record, end: { ...(reached && { reached }), ...(briefRestart && { briefRestart }), ...end } };
}

/** A lease that ended for a move or a drain also has a result, but the run may continue elsewhere. */
const continuesElsewhere = (record: RunRecord, status: EndReport): boolean =>
  record.end === undefined &&
  !stopRequestOf(record) &&
  (record.pending !== undefined ||
    unassignedSitesOf(record).some(Boolean) ||
    endRuleOf(endKindOf(status)).next === "move");

export const describeSparedFiles = (paths: readonly string[]): string =>
  `Your edits were in the way of the run's files, and have moved to ${formatPathList(paths)}.`;

/** A run that has failed is reported as such, even without its checkpoint. A replica's work is done when its lead ends. */
const needsCheckpoint = (fetched: FetchedRun): boolean =>
  ["succeeded", "lead-ended"].includes(endKindOf(reportOf(fetched)));

/** The checkpoint of any other run is for resuming, and stays among this machine's copies with the one before it. */
const isFinishedWork = (fetched: FetchedRun): boolean =>
  isSuccess(fetched) || endKindOf(reportOf(fetched)) === "lead-ended";

/** Tells whether the user has made room for this delivery, by saving the checkpoint somewhere else. */
const hasExportedCheckpoint = ({ isDelivered, exportedCheckpoints }: RunRecord): boolean =>
  !isDelivered && exportedCheckpoints !== undefined;

const reportOf = ({ statement, ended }: FetchedRun): EndReport => ({ result: { statement }, ended });

/**
 * Downloads and verifies the result and the final checkpoint, and copies the result to the task's `output.to` if it is not
 * there yet. Only then are the providers told that they may delete them.
 *
 * A success's checkpoint goes into the result folder or, if that fails, among this machine's copies. Without either, the
 * run is not delivered: the result is then in its folder, but this throws.
 */
export async function deliver(context: StepContext, folder?: string): Promise<Delivery | undefined> {
  const { account, access, record, signal } = context;
  const onProgress = (what: string, done: number, total: number) =>
    context.emit({ kind: "activity", doing: what, detail: `${formatBytes(done)} of ${formatBytes(total)}` });
  context.emit({ kind: "activity", doing: FETCHING_LABEL });
  const run = requireOrdered(record);
  let sites: SiteStatuses = [];
  let hasCheckpoints = false;
  let checkpointError: DekuperError | undefined;
  let unpacked: CheckpointDelivery = {};
  const fetch = async (sink: ResultSink, destination?: CheckpointDestination): Promise<FetchedRun> => {
    const fetched = await fetchRun({
      ...access,
      run,
      sink,
      signal,
      isPreview: true,
      onCommitted: (statuses) => {
        sites = statuses;
      },
      onProgress: (done, total) => onProgress(FETCHING_LABEL, done, total),
    }).catch((error: unknown) => explainRoundMismatch(error, record));
    if (sink.spared?.length) emitMessage(context, describeSparedFiles(sink.spared), true);
    // A controller's copy is only a spare, and the provider keeps everything for the user.
    if (record.controller?.isHere || continuesElsewhere(record, reportOf(fetched))) return fetched;
    if (destination !== undefined && isFinishedWork(fetched) && !hasExportedCheckpoint(record))
      unpacked = await deliverFinalCheckpoint(context, sites, destination);
    if (unpacked.spared?.length) emitMessage(context, describeSparedFiles(unpacked.spared), true);
    try {
      await collectFinalCheckpoints(context, sites, unpacked.digests);
      hasCheckpoints = true;
    } catch (error) {
      if (signal.aborted || !isDekuperError(error)) throw error;
      if (needsCheckpoint(fetched) && isPassingDeliveryError(error)) throw error;
      checkpointError = error;
    }
    return fetched;
  };
  const delivery = await account.host.files
    .deliver?.(record, { signer: access, folder, fetch, onProgress, signal })
    .catch((error: unknown) => giveUp(context, withDiskFullHint(error, run), folder));
  if (delivery === undefined) return undefined;
  await saveProvenance(context, delivery);
  const left =
    checkpointError && checkpointLeftError(checkpointError, { ...run, folder: delivery.folder, sites });
  const isDelivered = left === undefined || !needsCheckpoint(delivery);
  const { checkpoint, digests, problem } = unpacked;
  const updated = await context.update((now) => {
    if (continuesElsewhere(now, reportOf(delivery))) return { ...now, folder: delivery.folder };
    const { incidents, inventory, files, privateFiles, keepsUntil } = delivery;
    const { end } = requireStage("ended", withSignedEnd(now, reportOf(delivery), account.now()));
    const saved = {
      hasCheckpoint: now.saved?.hasCheckpoint || sites.some((status) => status?.checkpoint !== undefined),
      // A provider also snapshots an output that has only empty folders, which is nothing to resume from.
      hasFiles: files.length > 0 || (privateFiles?.bytes ?? 0) >= MIN_PRIVATE_WORK_BYTES,
    };
    return {
      ...now,
      end: { ...judgeEnd(end, delivery), ...(incidents && { incidents }) },
      saved,
      inventory: inventory ?? now.inventory,
      folder: delivery.folder,
      ...(isDelivered && { isDelivered }),
      ...(isDelivered && digests && { exportedCheckpoints: digests }),
      warmUntil: keepsUntil,
    };
  });
  if (!isDelivered) return giveUp(context, left);
  if (left !== undefined) emitMessage(context, `${left.message} ${left.hint}`, true);
  else if (problem !== undefined && record.exportedCheckpoints === undefined)
    emitMessage(context, describeStoredCheckpoint(problem, run.taskId), true);
  // A managed run is closed before its delivery, and one that keeps its machine long after.
  if (digests !== undefined) await pruneCheckpointsAtEnd(account, updated);
  // A save from before a restart that the run never passed is work too, and only `fetchEarlier` downloads it.
  const isAllHere = hasCheckpoints && (delivery.earlier === undefined || delivery.isEarlierPassed);
  if (isAllHere && isLaunchedHere(record)) await acknowledgeResult(access.links, run, sites, signal);
  return { ...delivery, ...(checkpoint && { checkpoint }) };
}

/** Writes what ran beside a result. The result is complete without that, so a failure is only reported. */
async function saveProvenance(context: StepContext, { folder, inventory }: Delivery): Promise<void> {
  const { account, signal } = context;
  const record = { ...context.record, inventory };
  if (record.controller?.isHere || account.host.files.saveProvenance === undefined) return;
  try {
    const run =
      repeatableRunOf(record) ??
      (await readProvenance(account, { ...(await account.overview(record)), record }, { signal }));
    if (run !== undefined) await account.host.files.saveProvenance(folder, run);
  } catch (error) {
    signal.throwIfAborted();
    emitMessage(context, `The result folder lacks the run's record: ${(error as Error).message}`, true);
  }
}

/** Throws the error of a delivery. No supervisor records the failures of a closed run, so this notes the lasting ones. */
async function giveUp({ record, update }: StepContext, error: unknown, folder?: string): Promise<never> {
  const isLasting =
    isDekuperError(error) &&
    !isPassingDeliveryError(error) &&
    (folder === undefined || error.code !== "PATH_INVALID");
  if (isLasting && record.isClosed && record.end?.outcome !== undefined && !record.isDelivered) {
    const deliver = { tries: 1, error: storedError(error) };
    // If the record cannot be written either, the first error is still the one to report.
    await update((now) => ({ ...now, retries: { ...now.retries, deliver } })).catch(() => undefined);
  }
  throw error;
}

const FETCHING_LABEL = "fetching the result";

/**
 * Adds recovery advice to a disk-full error. The download was not confirmed, so the provider keeps the result for the full
 * time.
 */
function withDiskFullHint(error: unknown, { taskId }: KnownRun): unknown {
  if (!isLocalDiskFull(error)) return error;
  const fetch = `dekuper fetch ${taskId.slice(0, 10)}`;
  return new DekuperError("DISK_FULL", error.message, {
    details: error.details,
    hint:
      `The provider keeps the result for ${KEPT_SECONDS / 86_400} days after the end. Free some space and type \`${fetch}\`, ` +
      "or add `--to FOLDER` for another disk. `dekuper copies` shows and clears what this machine keeps of other runs.",
    cause: error,
  });
}

function explainRoundMismatch(cause: unknown, { end }: RunRecord): never {
  const { what, got, expected } = isDekuperError(cause, "RESULT_INVALID") ? cause.details : {};
  const isEarlier = Number(got) < Number(expected);
  if (what !== "round" || (isEarlier && end?.askUntil === undefined)) throw cause;
  if (isEarlier) throw new DekuperError("NOT_FOUND", "The kept machine has never got this run.", { cause });
  throw new DekuperError(
    "NOT_FOUND",
    "The provider has only the result of a later run on the kept machine.",
    {
      hint: "`dekuper show` names the folder in which this one has arrived.",
      cause,
    },
  );
}

async function checkVolumes(context: StepContext): Promise<void> {
  const { access, record, signal } = context;
  const [lease] = record.run?.leases ?? [];
  if (!record.run || !lease?.volumes?.named.length) return;
  const search = { ...access, signal: timeoutSignal(CONFLICT_CHECK_TIMEOUT_MS, signal) };
  await recordVolumeSaves(context, search).catch(() => undefined); // the next launch then knows only the earlier save
  // A failure does not matter, because the next run and the volume list report conflicts too.
  for (const words of await conflictWarningsAfterRun(search, lease, record.run.spec).catch(() => []))
    emitMessage(context, words, true);
}

/** Reports the run's end to the webhook, and deletes the data that was kept only for a change of provider. */
export async function closeRun(context: StepContext<RecordAtStage<"ended">>): Promise<void> {
  const { account, record } = context;
  const { kind, words } = record.end;
  const { error } = record.retries.deliver ?? {};
  // A controller's copy is only a spare: the user fetches the result from the run's provider.
  const isSpare = record.controller?.isHere && error?.code === "DISK_FULL";
  const problem = record.isDelivered || isSpare ? undefined : error?.message;
  await awaitGuests(context);
  await checkVolumes(context);
  // Skip the webhook if the run failed before its order without waiting, because the user has just seen that error.
  if (runOf(record) !== undefined || (kind === "not-ordered" && record.terms?.waits))
    await context.health.notify({
      event: problem !== undefined || endRuleOf(kind).isFailure ? "failed" : "ended",
      words: problem === undefined ? words : `${words} Its result was not delivered: ${problem}`,
    });
  await context.update((now) => ({ ...now, isClosed: true, isPreparing: undefined }));
  if (record.parent !== undefined) await account.controllers.allowances.collect(record.consumer);
  if (account.host.files.dropCheckpoints !== undefined) await pruneCheckpointsAtEnd(account, record);
  if (record.trial !== undefined) return account.groups.releaseInputs(record);
  const inputs = record.task === undefined ? record.run?.taskId : record.task.inputs;
  if (inputs === undefined) return;
  await account.host.files.dropInputs(inputs);
}
