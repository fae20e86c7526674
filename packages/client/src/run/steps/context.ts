import { DekuperError, jobRefOf, type Message } from "@dekuper/protocol";
import type { ResumableTask } from "../../data/restore.ts";
import type { Ticket } from "../../lease/order/queue-ticket.ts";
import type { StartOptions } from "../../lease/order/start-options.ts";
import type { SuccessorOptions } from "../../lease/order/successor.ts";
import type { RunWatch } from "../../lease/watch/run-watch.ts";
import type { FoundOffer } from "../../model/offer.ts";
import { leaseKey, type OrderedLease, type Run, type RunStore } from "../../model/run.ts";
import { worded } from "../../model/stored-message.ts";
import type { PreparedTask } from "../../task/task.ts";
import type { Account, AccountSigner } from "../account.ts";
import { consentToOffer, consentToVolumes } from "../consent/at-order.ts";
import type { ConsentCallback } from "../consent/consent.ts";
import type { SupervisorEvent } from "../events.ts";
import { adoptGroupStop } from "../groups/stop-flags.ts";
import type { HealthReporter } from "../health/health-reporter.ts";
import { hasNextJob } from "../machines/held-machines.ts";
import { requireSoleSupervisor } from "../managed/catch-up.ts";
import { readOvertimeCost } from "../managed/overtime.ts";
import { encryptNote } from "../note.ts";
import { type PendingOrder, type RunRecord, stopRequestOf } from "../record.ts";
import { requireBilledLead } from "../roles/members.ts";

/** The search for another provider lasts for the run's remaining time, but at least this long. */
export const MIN_SEARCH_SECONDS = 600;

/** Callbacks that ask the user for confirmation while a run is being ordered. */
export interface ConfirmCallbacks extends ConsentCallback, Pick<StartOptions, "confirmRate"> {
  /** Called before a provider receives any of the task's data. Throw to abort this try. */
  readonly confirmProvider?: ((offer: FoundOffer, task: PreparedTask) => Promise<void>) | undefined;
}

/** The task as the user has just submitted it, and the offers that the user has seen. */
export interface SubmittedTask {
  readonly task: PreparedTask & ResumableTask;
  readonly offers?: readonly FoundOffer[] | undefined;
}

/** The state and services that a supervisor passes to each step. */
export interface StepContext<Planned extends RunRecord = RunRecord>
  extends ConfirmCallbacks,
    Pick<StartOptions, "onSearched"> {
  readonly account: Account;
  readonly access: AccountSigner;
  /** The record as it was when the step was planned. */
  readonly record: Planned;
  readonly watch?: RunWatch | undefined;
  /** Set if the step may wait for a provider. */
  readonly ticket?: Pick<Ticket, "id" | "choose"> | undefined;
  /** True if the step launches the run together with others. */
  readonly isInGang?: boolean | undefined;
  readonly health: HealthReporter;
  /** Also aborts when the user stops the run. */
  readonly signal: AbortSignal;
  update(change: (record: RunRecord) => RunRecord): Promise<RunRecord>;
  emit(event: SupervisorEvent): void;
}

export const emitMessage = ({ emit }: Pick<StepContext, "emit">, message: Message, isWarning = false): void =>
  emit({ kind: "message", ...worded(message), isWarning });

/** Undoes a pending order that will never be mined. */
export function withoutPendingOrder(record: RunRecord): RunRecord {
  return record.pending === undefined
    ? record
    : { ...record, run: record.pending.before, pending: undefined };
}

/**
 * Returns the options for the SDK functions that send a run's orders. Their `store` writes each order into the record
 * before it is sent, and rejects it if the run has been stopped or `guard` throws.
 */
export function orderOptionsFor(
  context: StepContext,
  kind: PendingOrder["kind"],
  task: PreparedTask,
  guard?: () => Promise<void>,
) {
  const { access, record: planned, signal } = context;
  const known = new Set(planned.run?.leases.map(leaseKey));
  const save = async (run: Run): Promise<void> => {
    const lease = run.leases.find((one) => !known.has(leaseKey(one)));
    const isOwn = run.spec.salt === task.spec.salt; // after a refusal, `rerun` saves the previous run again
    if (lease !== undefined && isOwn) {
      await guard?.();
      // A preparation can take minutes. A stop that this records is refused below.
      if (kind !== "rerun") await adoptGroupStop(context.account, planned);
      if (!context.isInGang) await requireBilledLead(context.account, planned, signal);
      await consentToVolumes(
        context,
        task,
        run.leases.filter((one) => !known.has(leaseKey(one))),
      );
    }
    if (lease !== undefined && planned.controller) await requireSoleSupervisor(context.account, planned);
    // Skip the write, so that a move that could not record its order can roll back even on a full disk.
    if (lease === undefined && isOwn && (await context.account.load(planned.id)).pending === undefined)
      return;
    await context.update((record) => {
      if (!isOwn) return withoutPendingOrder(record);
      // The move was cancelled. Its order stays pending, so that its lease is stopped if it is ever mined.
      if (lease === undefined) return record.pending === undefined ? record : { ...record, run };
      if (stopRequestOf(record)) throw new DekuperError("WRONG_STATE", "The run was stopped.");
      const { node, orderBefore } = lease satisfies OrderedLease;
      return {
        ...record,
        run,
        isPreparing: undefined,
        pending: { kind, lease: { ...jobRefOf(lease), node, orderBefore }, before: planned.run },
      };
    });
  };
  const notePreparation = async (): Promise<void> =>
    void (await context.update((record) => (record.isPreparing ? record : { ...record, isPreparing: true })));
  const store: RunStore = { save, load: async () => planned.run, all: access.runs.all };
  return {
    ...access,
    store,
    task,
    signal,
    duties: context.health.duties,
    hasNext: () => hasNextJob(context.account, planned),
    noteFor: async (run, site) =>
      encryptNote(context.account, await context.account.load(planned.id), run, site),
    overheadFor: (seconds) => readOvertimeCost(access.market, planned, context.account.now() + seconds),
    confirmRate: context.confirmRate,
    onSearched: context.onSearched,
    ticket: context.ticket?.id,
    confirmProvider: async (offer: FoundOffer): Promise<void> => {
      await context.confirmProvider?.(offer, task);
      await consentToOffer(context, task, offer);
      context.ticket?.choose(offer);
      if (kind === "move") await notePreparation();
    },
    // The flag lets the next run in line search, and two that wait at one node would race for its machine.
    onAdmitted: planned.phase === "waiting" ? notePreparation : undefined,
    onUnordered: async (): Promise<void> => void (await context.update(withoutPendingOrder)),
    // Recorded first, or the next supervisor would take the stop for the user's. A failed move stays at its old provider.
    onKeyRefused: async (leases): Promise<void> => {
      if (kind === "move") return;
      const lost = leases.map((lease) => {
        const until = context.account.now() + Math.max(MIN_SEARCH_SECONDS, lease.duration);
        return [leaseKey(lease), { kind: "lost", until }] as const;
      });
      await context
        .update((record) => ({ ...record, vacancies: { ...record.vacancies, ...Object.fromEntries(lost) } }))
        .catch(() => undefined); // a full disk must not keep the leases billed
    },
    onProgress: (progress) => context.emit({ kind: "progress", progress }),
  } satisfies Omit<SuccessorOptions, "run">;
}
