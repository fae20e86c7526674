import { DekuperError, isDekuperError } from "@dekuper/protocol";
import { readMinedOrders } from "../../chain/runs.ts";
import { type ExtendedRun, extendRun } from "../../lease/order/extend.ts";
import { wasOrdered } from "../../lease/order/mining.ts";
import { isBillingStopped, stopRun } from "../../lease/order/stop.ts";
import { leaseKey } from "../../model/run.ts";
import type { StoredError } from "../../model/stored-error.ts";
import { budgetOf, highestRaiseOf } from "../budget.ts";
import { catchUp } from "../managed/catch-up.ts";
import { isManagedStop, stopManagedRun } from "../managed/stop.ts";
import { leaveRecordedQueues } from "../queue-place.ts";
import {
  type ExtendRequest,
  isOpenRequest,
  type RunRecord,
  type RunRequest,
  requireOrdered,
  runOf,
  type StopRequest,
  withRequest,
} from "../record.ts";
import { DEADLINE_TOLERANCE_SECONDS } from "../roles/deadline.ts";
import { isReplica } from "../roles/members.ts";
import type { StepContext } from "./context.ts";
import { hasPassedMachineOn } from "./hand-over.ts";

/** Stops every lease of a run, including one whose order is still in flight. It does not wait for other steps. */
export async function stop(context: StepContext, request: StopRequest): Promise<void> {
  const stopRecorded = (own: StepContext) => stopRecordedLeases(own, request);
  await (isManagedStop(context) ? stopManagedRun(context, request, stopRecorded) : stopRecorded(context));
  await leaveRecordedQueues(context.access.links, context.record);
  const settled = (one: RunRequest) =>
    one.kind === "stop" && isOpenRequest(one) ? { ...one, settledAt: context.account.now() } : one;
  await context.update((latest) => ({ ...latest, wishes: latest.wishes.map(settled) }));
}

async function stopRecordedLeases(context: StepContext, request: StopRequest): Promise<void> {
  const { account, record, signal } = context;
  await stopLeases(context, request);
  if (record.unsureUntil === undefined) return;
  context.emit({ kind: "activity", doing: "making sure that no order of the controller is on its way" });
  await account.host.clock.sleep(Math.max(0, record.unsureUntil - account.now()) * 1_000, signal);
  await stopLeases({ ...context, record: await catchUp(account, record) }, request);
}

async function stopLeases(context: StepContext, request: StopRequest): Promise<void> {
  const { account, access, record, signal } = context;
  if (await hasPassedMachineOn(context)) return;
  const { why } = request;
  const { market } = access;
  const { pending } = record;
  const run = runOf(record);
  const current = [
    ...(run?.leases ?? []),
    ...(pending?.before?.leases ?? []),
    ...(pending ? [pending.lease] : []),
  ];
  const leases = [...new Map(current.map((lease) => [leaseKey(lease), lease])).values()];
  const stopAll = async (some: typeof leases, now = request.now): Promise<void> => {
    const isOver = await Promise.all(some.map((lease) => isBillingStopped(market, lease)));
    const running = some.filter((_, at) => !isOver[at]);
    if (running.length > 0)
      await stopRun({ ...access, run: { leases: running, spec: run?.spec }, now, why, signal });
  };
  const isNew = (lease: (typeof leases)[number]) => lease.taskId === pending?.lease.taskId;
  // A lease that is still waiting for its key has nothing to save, so a silent node gets no time beyond its first minute.
  const isKeyless =
    (pending?.kind === "first" || pending?.kind === "replace") && account.now() < pending.lease.orderBefore;
  await Promise.all([
    stopAll(leases.filter((lease) => !isNew(lease))),
    pending &&
      wasOrdered(market, pending.lease, signal).then((isMined) =>
        isMined ? stopAll(leases.filter(isNew), request.now || isKeyless) : undefined,
      ),
  ]);
}

/** Adds the time at all providers, exactly once. Returns undefined if an earlier try already added it. */
export async function extend(context: StepContext, request: ExtendRequest): Promise<ExtendedRun | undefined> {
  const { access, record, signal } = context;
  let { ends } = request;
  // The user and the lead may both ask for a replica's time, with amounts that differ by moments.
  const slack = isReplica(record) ? Math.min(DEADLINE_TOLERANCE_SECONDS, request.seconds / 2) : 0;
  const isMined = async (): Promise<boolean> => {
    if (
      request.upTo !== undefined &&
      (await context.account.overview(record)).extendedSeconds >= request.upTo - slack
    )
      return true;
    const [first] = ends ?? [];
    const [order] = first ? await readMinedOrders(access.market, [first.taskId]) : [];
    const { extendedSeconds = 0 } = order?.leases[first?.index ?? 0] ?? {};
    return (
      first !== undefined &&
      order !== undefined &&
      order.orderedAt + order.order.duration + extendedSeconds >= first.endsAt
    );
  };
  const onSigned = async (signed: NonNullable<ExtendRequest["ends"]>): Promise<void> => {
    // The transaction of an earlier try may have been mined while the nodes signed.
    if (await isMined()) throw new DekuperError("WRONG_STATE", "The run has been extended already.");
    ends = signed;
    await context.update((now) => withRequest(now, request.id, { ends }));
  };
  const run = { ...requireOrdered(record), budget: budgetOf(record) };
  const extending = {
    ...access,
    run,
    seconds: request.seconds,
    isKept: record.end !== undefined,
    onSigned,
    signal,
  };
  const extended = (await isMined())
    ? undefined
    : await extendRun(extending).catch(async (error: unknown) => {
        const isTooLate = isDekuperError(error) && error.details.isTooLate === true;
        if (signal.aborted || isTooLate || !(await isMined())) throw error;
        return undefined;
      });
  await context.update((now) => withSettledRequest(now, request, context.account.now()));
  return extended;
}

export const MOVE_UNCONFIRMED_ERROR: StoredError = {
  code: "NOT_ALLOWED",
  message: "You did not confirm the move.",
  hint: "",
  details: {},
  retryable: false,
};

/** Marks a request as settled, and drops old settled requests from the record. */
export function withSettledRequest(
  record: RunRecord,
  request: RunRequest,
  settledAt: number,
  refusal?: StoredError,
): RunRecord {
  const next = withRequest(record, request.id, { settledAt, refusal });
  // An open extension may still be refused, so it cannot stand in for an earlier raise of the budget.
  const raise = highestRaiseOf({ wishes: next.wishes.filter((one) => !isOpenRequest(one)) });
  const isNeeded = (one: RunRequest, at: number) =>
    isOpenRequest(one) || one.kind === "stop" || one === raise || at >= next.wishes.length - 16;
  const { [`wish ${request.id}`]: _, ...retries } = next.retries;
  // An interrupted move may have left `isPreparing` set.
  const isPreparing = request.kind === "move" ? undefined : next.isPreparing;
  return { ...next, wishes: next.wishes.filter(isNeeded), retries, isPreparing };
}
