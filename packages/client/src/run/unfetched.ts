/** Finds the results that have been paid for, and are still only at their providers. */

import { isDekuperError, KEPT_SECONDS, MAX_RUN_SECONDS } from "@dekuper/protocol";
import { deletionTimeOf, type SiteStatuses } from "../data/final-checkpoint.ts";
import { type EndKind, endKindOf } from "../model/ends.ts";
import { mergeSiteStatuses } from "../model/whole-status.ts";
import { askStatus } from "../transport/status.ts";
import type { Account } from "./account.ts";
import { isResultGone } from "./earlier-run.ts";
import type { InternalOverview, RunOverview } from "./overview.ts";
import { type RunRecord, stopRequestOf } from "./record.ts";
import { withSignedEnd } from "./steps/finish.ts";

/** A list of runs does not wait longer than this for a provider. */
const STATUS_TIMEOUT_MS = 3_000;
/** A list of runs asks the providers of at most this many. */
const MAX_ASKED_RUNS = 50;

export interface UnfetchedResult {
  readonly run: RunOverview;
  /** How the run ended. Undefined if nobody saw its end, and its provider does not answer. */
  readonly endKind: EndKind | undefined;
  /** The Unix time at which a provider deletes it. Undefined if none answers. */
  readonly keptUntil: number | undefined;
}

/**
 * Tells whether a run may have a result that is not on this machine, and that no process is about to download. An
 * allowance's result is its holder's business.
 */
function mayBeUnfetched(account: Account, run: InternalOverview): boolean {
  const { record, phase, state, end, supervisor, isSuperseded, allowance } = run;
  if (
    record?.isDelivered ||
    record?.deletion ||
    supervisor !== undefined ||
    isSuperseded ||
    allowance !== undefined
  )
    return false;
  const hasResult = state === "completed" || end?.outcome !== undefined;
  return (phase === "ended" || phase === "warm") && hasResult && !isResultGone(account, run);
}

/**
 * Returns the runs whose results nobody has fetched. For a run that another machine or the app has launched, only the
 * provider knows. If a provider has a result that came too late for the supervisor, the record's end is corrected.
 */
export async function findUnfetchedResults(
  account: Account,
  runs: readonly InternalOverview[],
  signal?: AbortSignal,
): Promise<UnfetchedResult[]> {
  const candidates = runs.filter((run) => mayBeUnfetched(account, run));
  const found = candidates.map(async (run, at): Promise<UnfetchedResult[]> => {
    const sites = at < MAX_ASKED_RUNS ? await askProviders(account, run, signal) : [];
    if (sites === undefined) return [];
    const [status, keptUntil] = [mergeSiteStatuses(sites), deletionTimeOf(sites)];
    const { record, end } = run;
    if (status?.result === undefined)
      return record?.task ? [{ run, endKind: end?.kind, keptUntil: undefined }] : [];
    if (keptUntil <= account.now() || (!record?.task && sites.every((site) => site?.isFetched))) return [];
    if (record === undefined || withSignedEnd(record, status) === record)
      return [{ run, endKind: end?.kind ?? endKindOf(status), keptUntil }];
    const revised = await account.overview(
      await account.update(record.id, (now) => withSignedEnd(now, status)),
    );
    return [{ run: revised, endKind: revised.end?.kind, keptUntil }];
  });
  return (await Promise.all(found)).flat();
}

/** Returns undefined if a provider no longer has the run, as after a deletion from another machine. */
async function askProviders(
  account: Account,
  { consumer, leases, record }: InternalOverview,
  signal: AbortSignal | undefined,
): Promise<SiteStatuses | undefined> {
  const { links } = account.access(consumer);
  let isGone = false;
  const asking = leases.map((lease) =>
    askStatus(links, lease, signal, STATUS_TIMEOUT_MS).then(
      // A kept machine may have the result of another run.
      (status) => (record?.run && status.round !== record.run.round ? undefined : status),
      (error: unknown) => {
        isGone ||= isDekuperError(error, "NOT_FOUND") && error.details.from === "node";
        return undefined; // otherwise the record decides
      },
    ),
  );
  const sites = await Promise.all(asking);
  return isGone ? undefined : sites;
}

/**
 * Tells whether a closed record still lacks a result that this machine has asked for, as after a managed run. A stop asks
 * for no download, and one that has failed for good waits for the user.
 */
export const awaitsCollection = (record: RunRecord): boolean =>
  record.isClosed === true &&
  record.task !== undefined &&
  record.end?.outcome !== undefined &&
  !record.isDelivered &&
  record.retries.deliver === undefined &&
  stopRequestOf(record) === undefined;

/** Returns the records of the results that the next supervisor on this machine downloads without being asked. */
export async function findResultsToCollect(account: Account): Promise<RunRecord[]> {
  const since = (account.now() - KEPT_SECONDS - MAX_RUN_SECONDS) * 1000;
  // Only a controller closes a run without downloading its result.
  const records = await account.recent((heads) =>
    heads.filter(({ createdAt, parent }) => parent !== undefined && createdAt > since),
  );
  const found = records.map(async (stored): Promise<RunRecord[]> => {
    const isOpen = !stored.isClosed && stored.task !== undefined && stopRequestOf(stored) === undefined;
    if (!isOpen && !awaitsCollection(stored)) return [];
    const holder = await account.host.locks.supervisorOf(stored);
    if (holder !== undefined && !holder.isController) return [];
    const run = await account.overview(stored);
    const isWanted = !run.record.isClosed || awaitsCollection(run.record);
    return isWanted && mayBeUnfetched(account, run) ? [run.record] : [];
  });
  return (await Promise.all(found)).flat();
}
