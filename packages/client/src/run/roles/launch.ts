/**
 * The lead's first step, which launches it together with each role's minimum. It acts on the other members' records while
 * their supervisors wait. After a crash, the next try launches only those that have no order yet.
 */

import { costOf, DekuperError, isDekuperError, locationPrefix, msg } from "@dekuper/protocol";
import { readCommitments } from "../../chain/balance.ts";
import type { PendingOffer } from "../../lease/order/capacity-watch.ts";
import { Gang } from "../../lease/order/gang.ts";
import { GangTicket } from "../../lease/order/gang-ticket.ts";
import type { MemberTicket } from "../../lease/order/member-ticket.ts";
import type { SupervisorEvent } from "../events.ts";
import { admittedMembersOf } from "../older-formats/loose-members.ts";
import { insufficientFundsError } from "../proposal.ts";
import { type RunRecord, requireStage, stopRequestOf } from "../record.ts";
import type { StepContext } from "../steps/context.ts";
import { type FoundLaunch, findLaunch, settlePendingOrder } from "../steps/launch.ts";
import { stop } from "../steps/requests.ts";
import { loadMembers, type ReplicaRecord, withStopRequest } from "./members.ts";

/** Held during the launch, so that no member's supervisor settles an order that is still being sent. */
export const launchLockOfGroup = ({ trial }: RunRecord): string => `group ${trial?.sweepId}`;

interface MemberLaunch {
  readonly record: ReplicaRecord;
  readonly ticket: MemberTicket | undefined;
  readonly found: FoundLaunch;
  /** Resolves once its first provider has answered. */
  readonly asked: Promise<void>;
}

export async function launchGroup(lead: StepContext): Promise<void> {
  const { account, record } = lead;
  const records = await settledMembers(lead);
  if (records.length < admittedMembersOf(record).length)
    throw new DekuperError("WRONG_STATE", "The submission of this task was interrupted.", {
      hint: "Run it again.",
    });
  const wanted = records.filter(({ trial, run }) => trial.replica.isRequired && run === undefined);
  const failed = new AbortController();
  const signal = AbortSignal.any([lead.signal, failed.signal]);
  const gang = new Gang(wanted.length, signal);
  const pending: PendingOffer[] = [];
  const find = async (own: ReplicaRecord, at: number): Promise<MemberLaunch> => {
    const ticket = lead.ticket instanceof GangTicket ? lead.ticket.of(own.id) : undefined;
    const asked = Promise.withResolvers<void>();
    const context = contextOf(lead, own);
    const emit = (event: SupervisorEvent): void => {
      if (event.kind === "progress") asked.resolve();
      if (event.kind === "progress" && event.progress.step === "ordered") gang.ordered(at);
      context.emit(event);
    };
    const onSearched = (requests: readonly PendingOffer[]): void => void pending.push(...requests);
    const found = await findLaunch({ ...context, ticket, signal, emit, onSearched }, undefined, true);
    signal.addEventListener("abort", () => asked.resolve(), { once: true });
    return { record: own, ticket, found, asked: asked.promise };
  };
  try {
    requireNoneStopped(records);
    const searches = wanted.map((own, at) => find(own, at).catch((error) => throwFor(own, error)));
    await Promise.allSettled(searches); // every member must queue before the first failure is thrown
    lead.onSearched?.(pending);
    const launches = await Promise.all(searches);
    await requireFunds(lead, launches);
    const orders: Promise<void>[] = [];
    // A member that fits anywhere must not take the only machine that fits another.
    for (const own of launches.toSorted(
      (one, other) => one.found.offers.length - other.found.offers.length,
    )) {
      const turns = own.ticket?.turns ?? [];
      const offers = own.found.offers.toSorted(
        (one, other) => Number(turns.includes(other.node)) - Number(turns.includes(one.node)),
      );
      const ordering = own.found
        .order({ offers, gang: gang.member(launches.indexOf(own)) })
        .then(() => gang.ordered(launches.indexOf(own)))
        .catch((error: unknown) => throwFor(own.record, error))
        .catch((error: unknown) => failed.abort(error)); // the first failure is thrown below
      orders.push(ordering);
      await Promise.race([own.asked, ordering]);
    }
    await Promise.all(orders);
    signal.throwIfAborted();
  } catch (error) {
    for (const { id, isPreparing } of (await loadMembers(account, record)).slice(1))
      if (isPreparing) await account.update(id, (now) => ({ ...now, isPreparing: undefined }));
    lead.signal.throwIfAborted();
    throw await stopOrdered(lead, error);
  }
}

/** The user may have stopped a member that waits, and an earlier try may have crashed while it stopped the others. */
function requireNoneStopped(records: readonly ReplicaRecord[]): void {
  const stopped = records.find((one) => one.trial.replica.isRequired && (one.end ?? stopRequestOf(one)));
  if (stopped !== undefined)
    throw new DekuperError(
      "WRONG_STATE",
      `${stopped.trial.replica.name} has ended, and the run needs it to start.`,
      {
        hint: "Run the task again.",
      },
    );
}

/** Returns the context in which the lead's supervisor acts for a member. */
function contextOf(lead: StepContext, record: RunRecord): StepContext {
  if (record.id === lead.record.id) return { ...lead, isInGang: true };
  const { account } = lead;
  const emit = (event: SupervisorEvent): void => {
    // Programs expect one order for each run that they follow.
    const isOrder =
      event.kind === "progress" && ["ordering", "ordered", "started"].includes(event.progress.step);
    if (!isOrder) lead.emit(event);
  };
  const update: StepContext["update"] = (change) => account.update(record.id, change);
  return { ...lead, record, update, emit, watch: undefined, isInGang: true };
}

/** Returns the members once it is known which of their first orders were mined. */
async function settledMembers(lead: StepContext): Promise<ReplicaRecord[]> {
  const records = await loadMembers(lead.account, lead.record);
  const unsure = records.filter(({ pending }) => pending?.kind === "first");
  const settling = unsure.map((own) =>
    settlePendingOrder({ ...contextOf(lead, own), record: requireStage("ordering", own) }),
  );
  await Promise.all(settling);
  return unsure.length === 0 ? records : loadMembers(lead.account, lead.record);
}

/** Each order checks only its own prepayment, and one that failed for money would waste the others. */
async function requireFunds({ access }: StepContext, launches: readonly MemberLaunch[]): Promise<void> {
  const { market, key, fund } = access;
  const rates = launches.map(({ found }) => found.offers[0]?.ratePerHour ?? 0n);
  const total = (secondsOf: (found: FoundLaunch) => number): bigint =>
    launches.reduce((sum, { found }, at) => sum + costOf(rates[at] ?? 0n, secondsOf(found)), 0n);
  const needs = total(({ task }) => task.order.prepaid);
  // A former key is topped up for all at once, as if for one hour at that price.
  if (fund !== undefined) return fund({ duration: 3_600, prepaid: 3_600, ratePerHour: needs });
  await market.reclaim().catch(() => undefined); // the check below reports what is missing
  const account = await readCommitments(market, key.account.address);
  if (account.free >= needs) return;
  const atMost = total(({ task }) => task.order.duration);
  throw insufficientFundsError(needs, atMost, { account, token: await market.token() }, market.network);
}

/** Stops the members that were ordered before the launch failed. Returns the error to throw, which is then final. */
async function stopOrdered(lead: StepContext, error: unknown): Promise<unknown> {
  const ordered = (await settledMembers(lead)).filter(({ run }) => run !== undefined);
  if (ordered.length === 0) return error;
  const stopping = ordered.map(async (own) => {
    const context = contextOf(lead, own);
    const record = await context.update((now) => withStopRequest(now, "member-ended", true));
    const request = stopRequestOf(record);
    if (request !== undefined) await stop({ ...context, record }, request);
  });
  await Promise.allSettled(stopping); // their supervisors repeat a stop that has failed
  const cause = isDekuperError(error) ? error.parts.message : String(error);
  return new DekuperError("WRONG_STATE", msg`${cause} The other members were stopped.`, {
    hint: "Run the task again.",
    cause: error,
  });
}

/** Names the member in an error. */
export function errorOfMember(name: string, error: DekuperError): DekuperError {
  const { code, details, retryable, parts } = error;
  const options = { details: { ...details, member: name }, hint: parts.hint, retryable, cause: error };
  return new DekuperError(code, msg`${locationPrefix(name)}${parts.message}`, options);
}

function throwFor({ trial }: ReplicaRecord, error: unknown): never {
  throw isDekuperError(error) && error.details.member === undefined
    ? errorOfMember(trial.replica.name, error)
    : error;
}
