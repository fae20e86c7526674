/**
 * Decides a supervisor's next step, and whether to retry a step that failed.
 *
 * Each decision is a pure function of the run's record, the providers' status and the time, so a new supervisor can
 * continue where a crashed one left off. Stop requests come first. Nothing is ordered while the outcome of an earlier
 * order is unknown.
 */

import { KEPT_SECONDS } from "@dekuper/protocol";
import { backoff } from "../base/polling.ts";
import { searchBackoff } from "../lease/order/capacity-watch.ts";
import { type ObservedSite, planSites, type SiteChange } from "../lease/watch/plan-sites.ts";
import { hasMissedKey, isTakenBack, TAKEN_BACK_WAIT_SECONDS } from "../model/ends.ts";
import { leaseAt, leaseKey } from "../model/run.ts";
import type { StoredError } from "../model/stored-error.ts";
import { isHoldingMachine } from "./machines/succession.ts";
import { hasRemoteController, needsNewerProtocol } from "./managed/control.ts";
import {
  type ExtendRequest,
  isOpenRequest,
  type MoveRequest,
  ordersIn,
  type RetryState,
  type RunRecord,
  type RunRequest,
  requireOrdered,
  runOf,
  type StopRequest,
  stopRequestOf,
  unassignedSitesOf,
} from "./record.ts";
import { asReplicaSite, isLead, isReplica, type LeadFacts } from "./roles/members.ts";
import { isAwaitingRun } from "./waiting.ts";

/** An action for the supervisor to take. Each step is safe to repeat, and saves its effect in the record. */
export type Step =
  /** Sends the first order, or starts the run on a kept or held machine. */
  | { readonly kind: "hire" }
  /** Ends a waiting run without an order, because the other members of its group fail alike. */
  | { readonly kind: "withdraw"; readonly error: StoredError }
  /** Finds out whether the pending order was mined, and stops the leases that the run no longer uses. */
  | { readonly kind: "settle" }
  /** Adds the orders that a controller has sent since the record was saved. */
  | { readonly kind: "catch-up" }
  /** Records that a site needs another provider, and the deadline for finding one. */
  | { readonly kind: "vacate"; readonly site: number }
  | (SiteChange & { readonly request?: MoveRequest })
  | {
      readonly kind: "stop-sites";
      readonly sites: readonly number[];
      readonly reason: "lost" | "other-provider-ended";
    }
  | { readonly kind: "stop"; readonly request: StopRequest }
  | { readonly kind: "extend"; readonly request: ExtendRequest }
  /** Settles a request without acting on it, because it is already fulfilled or is refused. */
  | { readonly kind: "answer"; readonly request: RunRequest; readonly refusal?: StoredError | undefined }
  /** Records a request to stop a replica, because its lead has ended. */
  | { readonly kind: "follow-lead" }
  /** Records how the run has ended. */
  | { readonly kind: "conclude" }
  /** Passes the machine of a run that has ended to the next job, or releases it. */
  | { readonly kind: "hand-over" }
  | { readonly kind: "deliver" }
  /** Calls the webhook, and deletes secrets and inputs. */
  | { readonly kind: "close" }
  | { readonly kind: "wait" }
  | { readonly kind: "done" };

export interface PlanFacts extends LeadFacts {
  /** The state of each site. Undefined if this process is not watching the run. */
  readonly sites?: readonly ObservedSite[] | undefined;
  /** The ids of the requests that other processes are working on. */
  readonly taken: ReadonlySet<string>;
  readonly canDeliver: boolean;
  /** Why the line will not launch the run. */
  readonly refusal?: StoredError | undefined;
}

const WAIT: Step = { kind: "wait" };

/** Decides a supervisor's next step. `now` is Unix time. */
export function planRun(record: RunRecord, facts: PlanFacts, now: number): Step {
  if (hasRemoteController(record)) return WAIT;
  // Immediate stops come first, then graceful stops, then all other requests.
  const rank = (request: RunRequest) => (request.kind !== "stop" ? 2 : request.now ? 0 : 1);
  const wishes = record.wishes.filter(isOpenRequest).toSorted((one, other) => rank(one) - rank(other));
  for (const request of wishes) {
    const step = facts.taken.has(request.id) ? WAIT : planRequest(record, request, now);
    if (step.kind !== "wait") return step;
  }
  const first = planUncertainOrders(record, now);
  if (first !== undefined) return first;
  const isStopping = wishes.some(({ kind }) => kind === "stop");
  if (record.isClosed) return isStopping ? WAIT : { kind: "done" };
  if (record.end !== undefined) {
    const { outcome, askUntil } = record.end;
    const isOwed = facts.canDeliver && (outcome ?? askUntil) !== undefined && !record.isDelivered;
    const handOver = isHoldingMachine(record) ? whenDue(record, { kind: "hand-over" }, now) : undefined;
    if (handOver !== undefined && handOver !== WAIT) return handOver;
    if (isOwed && !isGivenUp(record.retries.deliver)) return whenDue(record, { kind: "deliver" }, now);
    return handOver ?? { kind: "close" };
  }
  if (facts.lead === "ended" && !stopRequestOf(record)) return { kind: "follow-lead" };
  // The lead's launch orders each role's minimum, and further replicas join a lead that runs.
  const mayOrder = facts.lead !== "absent";
  if (runOf(record) === undefined) {
    const isLate = facts.lead === undefined && now > (record.controller?.waitsUntil ?? now);
    if (stopRequestOf(record) || isGivenUp(record.retries.hire) || isLate) return { kind: "conclude" };
    if (facts.refusal !== undefined) return whenDue(record, { kind: "withdraw", error: facts.refusal }, now);
    return mayOrder ? whenDue(record, { kind: "hire" }, now) : WAIT;
  }
  // The run is not being watched, so its result stays at the provider.
  if (facts.sites === undefined) return stopRequestOf(record) && !isStopping ? { kind: "conclude" } : WAIT;
  const sites = facts.sites.map((site) => asReplicaSite(site, facts));
  return planWatchedRun(record, sites, { ...facts, mayOrder }, now);
}

/**
 * Tells whether whoever launched the run went away before any node had its key, and stayed away until the leases ended. Such a
 * launch is not paid for again by itself, unless a group or a controller counts on it, or it was to start whenever it could.
 */
function isDesertedLaunch(record: RunRecord, sites: readonly ObservedSite[]): boolean {
  const isOwnAffair =
    record.controller === undefined && (isReplica(record) ? isLead(record) : !record.terms?.waits);
  const isUnseen = ({ status, wasLive }: ObservedSite): boolean => hasMissedKey(status) && !wasLive;
  return isOwnAffair && ordersIn(record).length === 1 && sites.every(isUnseen);
}

/** Decides the next step for one request to stop, extend or move the run. */
export function planRequest(record: RunRecord, request: RunRequest, now: number): Step {
  const answer = (refusal?: StoredError): Step => ({ kind: "answer", request, refusal });
  const refuse = (message: string) =>
    answer({ code: "WRONG_STATE", message, hint: "", details: {}, retryable: false });
  if (request.kind === "stop") return whenDue(record, { kind: "stop", request }, now);
  const first = planUncertainOrders(record, now);
  if (first !== undefined) return first;
  const lease = runOf(record)?.leases[request.kind === "move" ? request.site : 0];
  if (request.kind === "move" && lease !== undefined && leaseKey(lease) !== request.from) return answer();
  const retry = record.retries[`wish ${request.id}`];
  if (isGivenUp(retry)) return answer(retry?.error);
  if (stopRequestOf(record)) return refuse("The run was stopped.");
  // A kept machine can be extended after its run.
  if (record.end !== undefined && (request.kind === "move" || record.warmUntil === undefined))
    return refuse("The run has ended.");
  if (lease === undefined) return refuse("The run has no provider yet.");
  // Wait while a site has no provider. Its next provider gets the extension, and also fulfils a request to move.
  const vacancies = unassignedSitesOf(record);
  if (request.kind === "extend" ? vacancies.some(Boolean) : vacancies[request.site]) return WAIT;
  // Finish an extension that may be in flight first, or it would mistake the time added by a later one for its own.
  const sent = record.wishes.find((other) => other.kind === "extend" && isOpenRequest(other) && other.ends);
  if (sent !== undefined && sent.id !== request.id) return planRequest(record, sent, now);
  if (request.kind === "extend") return whenDue(record, { kind: "extend", request }, now);
  return whenDue(record, { kind: "drain", site: request.site, request }, now);
}

/** Resolves orders whose outcome the record does not know yet. Until then, the run must neither order nor conclude. */
function planUncertainOrders(record: RunRecord, now: number): Step | undefined {
  const { unsureUntil, isClosed, pending } = record;
  if (unsureUntil !== undefined && !isClosed)
    return now < unsureUntil ? WAIT : whenDue(record, { kind: "catch-up" }, now);
  return pending && whenDue(record, { kind: "settle" }, now);
}

function planWatchedRun(
  record: RunRecord,
  seen: readonly ObservedSite[],
  { mayOrder, searchUntil = 0 }: LeadFacts & { readonly mayOrder: boolean },
  now: number,
): Step {
  const vacancies = unassignedSitesOf(record);
  const sites = seen.map((site, at) => (vacancies[at] ? asUnassigned(site) : site));
  // A supervisor decided to give up these sites, but may have died before it stopped them.
  const doomed = sites.flatMap(({ end, status, isStopping }, at) =>
    vacancies[at] && end === undefined && !isStopping && status?.phase !== "over" && sites[at]?.wasAsked
      ? at
      : [],
  );
  if (doomed.length > 0) return { kind: "stop-sites", sites: doomed, reason: "lost" };
  const extension = record.wishes.reduce(
    (sum, request) => sum + (request.kind === "extend" && isOpenRequest(request) ? request.seconds : 0),
    0,
  );
  const may = (change: SiteChange) => {
    const retry = record.retries[retryKeyOf(record, change)];
    const isLate = now > Math.max(vacancies[change.site]?.until ?? now, searchUntil) + extension;
    if (record.run === undefined || stopRequestOf(record) || isGivenUp(retry) || isLate) return "never";
    if (vacancies[change.site] === undefined && isDesertedLaunch(record, sites)) return "never";
    // A site is vacated at once, so that its phase shows that it waits.
    const isHeld = !mayOrder && (change.kind === "drain" || vacancies[change.site] !== undefined);
    return isHeld || (retry?.againAt ?? 0) > now ? "later" : "now";
  };
  const step = planSites(requireOrdered(record), sites, may, now);
  if (step.kind === "over") return whenDue(record, { kind: "conclude" }, now);
  if (step.kind === "stop-sites") return { ...step, reason: "other-provider-ended" };
  if (step.kind === "wait" || step.kind === "drain" || vacancies[step.site]) return step;
  return whenDue(record, { kind: "vacate", site: step.site }, now);
}

/** Marks a site as lost if its node is silent or was not told why the lease stopped. Only the record knows the reason. */
function asUnassigned(site: ObservedSite): ObservedSite {
  const { end, status } = site;
  const isUnexplained =
    end?.kind === "silent" || (status?.ended === undefined && UNEXPLAINED_END_KINDS.includes(end?.kind));
  return isUnexplained ? { ...site, end: { kind: "lost", needsProvider: true } } : site;
}

const UNEXPLAINED_END_KINDS: readonly (string | undefined)[] = ["stopped", "abandoned"];

const isGivenUp = (retry: RetryState | undefined): boolean =>
  retry !== undefined && retry.againAt === undefined;

function whenDue(record: RunRecord, step: Step, now: number): Step {
  return (record.retries[retryKeyOf(record, step)]?.againAt ?? 0) > now ? WAIT : step;
}

/** Returns a step's key in `retries`. Steps with the same goal share a key, so that their failures are counted together. */
export function retryKeyOf(record: RunRecord, step: Step): string {
  if ("request" in step && step.request !== undefined) return `wish ${step.request.id}`;
  if (!("site" in step)) return step.kind;
  const kind = step.kind === "move" ? "replace" : step.kind;
  return `${kind} ${leaseKey(leaseAt(requireOrdered(record), step.site))}`;
}

/** Seconds between retries of a step, unless it searches for a provider. */
const defaultBackoff = backoff(2, 15);

/** Decides whether a step that has failed is tried again, and when. */
export function planRetry(
  record: RunRecord,
  key: string,
  step: Step,
  error: StoredError,
  now: number,
): RetryState {
  const tries = (record.retries[key]?.tries ?? 0) + 1;
  const wait =
    (step.kind === "hire" && !isAwaitingRun(error)) || ("site" in step && !("request" in step))
      ? searchBackoff
      : defaultBackoff;
  // A run that stays away from its queue for long is skipped.
  const isQueued = (error.details.position ?? error.details.wasOvertaken) !== undefined;
  const againAt = now + wait(isQueued ? 1 : tries);
  return { tries, error, ...(shouldRetry(record, step, error, now) && { againAt }) };
}

function shouldRetry(
  record: RunRecord,
  step: Step,
  { code, retryable, details }: StoredError,
  now: number,
): boolean {
  const { terms, end } = record;
  const isMarkets = code === "NO_NODE_FITS" || code === "TRANSACTION_REVERTED";
  switch (step.kind) {
    case "hire":
      // A controller leaves the launch to the user's machine.
      if (record.controller?.isHere && needsNewerProtocol({ details })) return true;
      // `declined` means that no provider could ever accept the task.
      return (
        (terms?.waits || now < (terms?.waitsUntil ?? 0)) &&
        (retryable || (isMarkets && !("declined" in details)))
      );
    case "replace":
    case "move": {
      // A drained or preempted run has its extra days only to wait for room, not for money or for a provider that it can afford.
      const { kind, until = 0 } = unassignedSitesOf(record)[step.site] ?? {};
      const isOvertime = isTakenBack(kind) && now > until - TAKEN_BACK_WAIT_SECONDS;
      if (isOvertime && (code === "INSUFFICIENT_FUNDS" || details.isForNow === false)) return false;
      // The last provider may have the run's work, and either side may upgrade in time.
      return retryable || isMarkets || code === "INSUFFICIENT_FUNDS" || details.protocol !== undefined;
    }
    case "drain":
      // If the failed move had already paused the workers, each retry would restart their commands.
      if (details.wasPaused === true) return false;
      return step.request === undefined || (retryable && !isMarkets && code !== "INPUT_CHANGED");
    case "extend":
      return retryable;
    case "deliver": {
      const until = end?.askUntil ?? (end?.at ?? 0) + KEPT_SECONDS;
      return isPassingDeliveryError({ code, retryable }) && now < until;
    }
    default:
      return true;
  }
}

/** Tells whether to repeat a failed download. A relay's quota takes a day to refill, and may never fit the result. */
export const isPassingDeliveryError = ({
  code,
  retryable,
}: Pick<StoredError, "code" | "retryable">): boolean =>
  retryable && !/^(BLOB_NOT|BLOB_CORRUPT|BLOB_QUOTA|DISK)/.test(code);
