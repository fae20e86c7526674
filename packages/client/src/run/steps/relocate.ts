import { DekuperError, isDekuperError, ranksOfSite } from "@dekuper/protocol";
import { readMinedOrders } from "../../chain/runs.ts";
import { allowedSecondsOf } from "../../chain/time-limit.ts";
import { missedVolumeWarning } from "../../data/volumes/warnings.ts";
import { moveRun } from "../../lease/move/move.ts";
import { replaceRun } from "../../lease/move/replace.ts";
import { recordedInputs } from "../../lease/order/order.ts";
import { formatPathList } from "../../lease/resume/resume-task.ts";
import {
  END_RULES,
  type EndKind,
  hasMissedKey,
  isDueToSharing,
  isTakenBack,
  TAKEN_BACK_WAIT_SECONDS,
} from "../../model/ends.ts";
import { mergeProviderChoices } from "../../model/provider-choice.ts";
import { leaseAt, leaseKey, type OrderedLease, type Run } from "../../model/run.ts";
import type { PreparedTask } from "../../task/task.ts";
import { budgetOf } from "../budget.ts";
import { withoutRefusedNodes } from "../consent/at-order.ts";
import { withSharingOf } from "../machines/shared-gpu.ts";
import { fetchControllerCopies } from "../managed/held.ts";
import { type MoveRequest, type RunRecord, requireStage, withRequest } from "../record.ts";
import { loadSelectedRecords, type RecordSelector } from "../record-heads.ts";
import { copiesOf } from "../saved-work.ts";
import { restoreTask } from "../stored-task.ts";
import { emitMessage, MIN_SEARCH_SECONDS, orderOptionsFor, type StepContext } from "./context.ts";
import { inheritFiles, requirePredecessor } from "./inherit.ts";
import { withSavedWork } from "./launch.ts";

/**
 * Records that these leases need replacing. The search period starts now if the loss was just observed (`isNews`), and
 * otherwise at the lease's end, so that a run that was lost long ago orders nothing.
 */
export async function unassignSites(
  { account, access, update }: Pick<StepContext, "account" | "access" | "update">,
  run: Run,
  leases: readonly OrderedLease[],
  { kind, isNews }: { readonly kind: EndKind; readonly isNews: boolean },
): Promise<void> {
  const now = account.now();
  const orders = await readMinedOrders(
    access.market,
    leases.map(({ taskId }) => taskId),
  );
  const vacancies = leases.map((lease) => {
    const order = orders.find(({ taskId }) => taskId === lease.taskId);
    const endedAt = Math.min(now, order?.leases[lease.index]?.endedAt ?? now);
    const startedAt = run.rerun?.taskId === lease.taskId ? run.rerun.at : (order?.orderedAt ?? now);
    const left = (order ? allowedSecondsOf(run, lease, order) : lease.duration) - (endedAt - startedAt);
    // An owner's job may take days, so the run also waits for as long as its provider keeps the snapshot.
    const extra = isTakenBack(kind) ? TAKEN_BACK_WAIT_SECONDS : 0;
    const until = (isNews ? now : endedAt) + Math.max(MIN_SEARCH_SECONDS, left) + extra;
    return [leaseKey(lease), { kind, until }] as const;
  });
  await update((record) => ({
    ...record,
    vacancies: { ...record.vacancies, ...Object.fromEntries(vacancies) },
  }));
}

/** Prepares the run and its task for a new provider, with their secrets, any raised budget and the site's last progress. */
async function prepareRelocation(
  context: StepContext,
  site: number,
): Promise<{ run: Run; task: PreparedTask }> {
  const { account, watch, signal } = context;
  const record = await account.reveal(context.record);
  const stored = await withoutRefusedNodes(context, await restoreTask(account, record, signal));
  const inheriting = await inheritFiles(context, stored, await requirePredecessor(context));
  const task = withSharingOf(record, await inheriting.attach(inheriting.task));
  const own = requireStage("launched", record).run;
  // An order that was adopted from the chain does not list its inputs.
  const inputs = own.inputs ?? (record.controller && (await recordedInputs(task, leaseAt(own, site))));
  const run = { ...own, ...(inputs && { inputs }), budget: budgetOf(record) };
  return { run: watch?.withProgress(run, site) ?? run, task };
}

/** Refuses to order a new provider if the user started another run of this name while this one appeared to have ended. */
async function requireNoNewerRun({ account, record }: StepContext): Promise<void> {
  const isRival = ({ terms, reuses }: RunRecord) => terms && !terms.isAdded && reuses === undefined;
  const namesakes: RecordSelector = (heads) =>
    heads.filter(({ name, createdAt }) => name === record.name && createdAt > record.createdAt);
  const known = new Set((await account.recent(namesakes)).map(({ id }) => id));
  const hasTakenOver = async (other: RunRecord): Promise<boolean> => {
    // The user may have replaced the key since this process started, so only the record can tell.
    if (!known.has(other.id))
      return other.origin.project === record.origin.project && (other.run !== undefined || !other.isClosed);
    const { isActive, tasks } = await account.overview(other);
    return isActive || tasks.length > 0;
  };
  for (const other of (await loadSelectedRecords(account.host.store, false, namesakes)).filter(isRival)) {
    if (await hasTakenOver(other))
      throw new DekuperError(
        "RUN_EXISTS",
        `Its provider is gone, and a newer run called ${record.name} has taken its place.`,
      );
  }
}

/** Orders a replacement for a lost provider. With `isFirstTry`, it also tells the user about the loss. */
export async function replaceLostProvider(
  context: StepContext,
  site: number,
  isFirstTry: boolean,
): Promise<void> {
  const { account, record, watch } = context;
  account.host.files.requireCopies?.(record);
  if (record.controller?.goneAt !== undefined) await fetchControllerCopies(account, record, context.signal);
  await watch?.copies.preserve();
  const { run, task: fresh } = await prepareRelocation(context, site);
  const { checkpoints, output } = copiesOf(account, record);
  const hasOwnCheckpoint = (await checkpoints?.(site).newest()) !== undefined;
  // A resumed run relies on the earlier run's work until it has saved its own, but that work may be gone by now.
  const task = await withSavedWork(context, fresh).catch((error: unknown) => {
    if (!isDekuperError(error) || (error.retryable && error.code !== "INPUT_MISSING")) throw error;
    return { ...fresh, restore: undefined };
  });
  const { files = [], edited = [] } = (await output?.copy?.()) ?? {};
  const isOwn = (rank = 0) => run.leases.length === 1 || ranksOfSite(run.spec, site).includes(rank);
  const { kind } = record.vacancies[leaseKey(leaseAt(run, site))] ?? {};
  const wasTakenBack = isTakenBack(kind);
  // The files of a failed command would only be in the way of its repeat.
  const startsOver =
    kind === "crowded" && !hasOwnCheckpoint && watch?.sites[site]?.status?.checkpoint === undefined;
  const hasFiles =
    (!startsOver && files.some(({ origin }) => isOwn(origin?.rank))) ||
    task.restore?.outputs.some(Boolean) === true;
  if (isFirstTry) {
    const hasCheckpoint = hasOwnCheckpoint || task.restore?.checkpoints.flat().some(Boolean);
    const from = hasCheckpoint
      ? " from the last checkpoint"
      : hasFiles || task.bucket
        ? ""
        : " from the beginning";
    const loss = hasMissedKey(watch?.sites[site]?.status) ? "did not get the task's key in time" : "is lost";
    const cause = isDueToSharing(kind) ? `${END_RULES[kind].words} ` : "";
    const when = kind === "crowded" ? "on a GPU of its own" : "when a provider is free";
    emitMessage(
      context,
      wasTakenBack
        ? `${cause}The run continues${from} ${when}.`
        : `${run.leases[site]?.provider} ${loss}. The run continues${from} at another provider.`,
    );
    if (edited.length > 0)
      emitMessage(context, `Left out, because they were changed on this machine: ${formatPathList(edited)}.`);
  }
  const options = orderOptionsFor(context, "replace", task, () => requireNoNewerRun(context));
  const replaced = await replaceRun({ ...options, run, site, checkpoints, output, wasTakenBack, startsOver });
  await context.update((now) => ({ ...now, pending: undefined }));
  const lease = leaseAt(replaced, site);
  if (hasFiles) emitMessage(context, describeRestoredFiles(lease));
  for (const { name, missed, savedAt } of lease.volumes?.named ?? [])
    if (missed !== undefined)
      emitMessage(context, missedVolumeWarning(name, missed, savedAt !== undefined), true);
  if (task.bucket)
    emitMessage(
      context,
      `${lease.provider} ${lease.checkpoint ? "has the last checkpoint" : "has found no checkpoint"}.`,
    );
}

function describeRestoredFiles({ provider, checkpoint, output }: OrderedLease): string {
  if (output !== undefined) return `${provider} restores the saved files of the working folder and /output.`;
  const from = checkpoint === undefined ? "from the beginning" : "with the checkpoint alone";
  return (
    `${provider} has got no saved files for the working folder and /output, so the command starts ${from}. ` +
    "Files that it writes again are kept in the result folder, below earlier-*."
  );
}

/** Moves a site with its state, from node to node. The order stays pending until `settle` has seen the old lease end. */
export async function moveSite(context: StepContext, site: number, request?: MoveRequest): Promise<void> {
  const { account, access, signal } = context;
  const { run, task: stored } = await prepareRelocation(context, site);
  const task = { ...stored, choice: mergeProviderChoices(stored.choice, { trust: request?.trust }) };
  const options = orderOptionsFor(context, "move", task, () => requireNoNewerRun(context));
  const { provider } = leaseAt(run, site);
  await moveRun({
    ...options,
    run,
    site,
    to: request?.to,
    mayEndFirst: (await account.host.locks.supervisorOf(context.record)) !== undefined,
    confirmProvider: async (offer) => {
      await options.confirmProvider(offer);
      if (request?.needsConsent)
        await context.update((record) =>
          withRequest(record, request.id, { to: offer.node, needsConsent: false }),
        );
    },
    onStage: (stage) =>
      context.emit({
        kind: "activity",
        doing: stage === "saving" ? `saving the run at ${provider}` : `ending the lease of ${provider}`,
      }),
  });
  await account.host.files.onMoved?.(await account.load(context.record.id), access, signal);
}

/** Moves a site whose lease has ended. If its provider is already down for maintenance, this machine's copies are used. */
export async function moveEndedSite(context: StepContext, site: number, isFirstTry: boolean): Promise<void> {
  try {
    await moveSite(context, site);
  } catch (error) {
    context.signal.throwIfAborted();
    if (isFirstTry) await context.watch?.copyLast(site);
    const isOrdered = (await context.account.load(context.record.id)).pending !== undefined;
    if (isOrdered || !isDekuperError(error) || !OLD_PROVIDER_ERROR_CODES.includes(error.code)) throw error;
    await replaceLostProvider(context, site, isFirstTry);
  }
}

const OLD_PROVIDER_ERROR_CODES: readonly string[] = [
  "PEER_UNREACHABLE",
  "TIMED_OUT",
  "NOT_FOUND",
  "BLOB_NOT_FOUND",
  "VERSION_UNSUPPORTED",
  "OUTPUT_UNREADABLE",
];
