/**
 * Reconciles a managed run's record with the chain.
 *
 * A controller can send an order and die before reporting it. The next supervisor adopts such orders into the record
 * before it orders anything itself, so that the run is not paid for twice.
 */
import { DekuperError, leaseSeconds, type TaskSpec } from "@dekuper/protocol";
import { type Hex, zeroHash } from "viem";
import { isMarkedClosed } from "../../account/allowance-ledgers.ts";
import { timeoutSignal } from "../../base/clock.ts";
import { type LeaseSummary, type RunSummary, readMinedOrders } from "../../chain/runs.ts";
import { fetchSpec } from "../../data/fetch-spec.ts";
import { withSuccessor } from "../../lease/order/successor.ts";
import { runName } from "../../model/keys.ts";
import { leaseAt, leaseKey, type OrderedLease, type Run } from "../../model/run.ts";
import { withWorkerLayout } from "../../model/spread.ts";
import { addressOf, type Signer } from "../../transport/signer.ts";
import { askStatus, REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import {
  isUntouched,
  labelOf,
  ordersIn,
  type RunRecord,
  runOf,
  stopRequestOf,
  type UnassignedSite,
} from "../record.ts";
import { ORDER_IN_FLIGHT_SECONDS } from "./control.ts";
import { isStopFlagSet, stopFlagOf } from "./stop-flag.ts";

/** The parts of an account that are needed to adopt orders. */
export interface RecordAccess {
  /** Returns the Unix time in seconds. */
  now(): number;
  access(consumer: Hex): Signer;
  update(id: Hex, change: (record: RunRecord) => RunRecord): Promise<RunRecord>;
}

/** An order that is on the chain but not in the record, with what its nodes report about it. */
interface UnrecordedOrder {
  readonly order: RunSummary;
  readonly spec: TaskSpec | undefined;
  readonly leases: readonly (LeaseSummary & {
    readonly provider: string;
    readonly sealedSpec: Hex;
    /** True if the node is still waiting for the task's key, which only the lost record could supply. */
    readonly isWaiting: boolean;
  })[];
}

/**
 * Returns the orders that a controller may have sent, oldest first. Their times are enough to tell, because an allowance
 * has only one controller at a time.
 */
export function ordersBetween(orders: readonly RunSummary[], from: number, goneAt = Infinity): RunSummary[] {
  return orders
    .filter(({ orderedAt }) => orderedAt >= from && orderedAt <= goneAt + ORDER_IN_FLIGHT_SECONDS)
    .reverse();
}

/** Returns a managed run's mined orders, oldest first. The run's name distinguishes them from those of other trials. */
async function minedOrdersOf({ market, key }: Signer, record: RunRecord): Promise<RunSummary[]> {
  const { lease, goneAt } = record.controller ?? {};
  const [orders, first] = await Promise.all([
    market.runs(addressOf({ key })),
    lease && market.task(lease.taskId),
  ]);
  const own = ordersBetween(orders, first?.startedAt ?? 0, goneAt);
  return own.filter(({ order }) => runName(key, order) === labelOf(record.name));
}

/**
 * Rolls back a pending order that was not mined. A retry may have sent the same order to another node, so the node must
 * match as well as the id.
 */
function withoutUnminedOrder(record: RunRecord, mined: readonly RunSummary[]): RunRecord {
  const { lease, before } = record.pending ?? {};
  const isMined = mined.some(
    ({ taskId, leases }) => taskId === lease?.taskId && leases[lease.index]?.node === lease.node,
  );
  return lease === undefined || isMined ? record : { ...record, run: before, pending: undefined };
}

function ordersMissingFrom(record: RunRecord, mined: readonly RunSummary[]): RunSummary[] {
  const known = ordersIn(withoutUnminedOrder(record, mined));
  return mined.filter(({ taskId }) => !known.includes(taskId));
}

/** Of the runs of one controller, leaves out the untouched members that have no order on the chain. */
export async function withPossibleOrders(
  access: Pick<RecordAccess, "access">,
  records: readonly RunRecord[],
): Promise<readonly RunRecord[]> {
  const waiting = records.find(isUntouched);
  if (waiting === undefined) return records;
  const { market, key } = access.access(waiting.consumer);
  const names = new Set((await market.runs(addressOf({ key }))).map(({ order }) => runName(key, order)));
  return records.filter((record) => !isUntouched(record) || names.has(labelOf(record.name)));
}

/** Adds the orders that are missing from a record. Only a machine that has the task can then order more for the run. */
export async function adoptOrders(records: RecordAccess, stale: RunRecord): Promise<RunRecord> {
  const signer = records.access(stale.consumer);
  const mined = await minedOrdersOf(signer, stale);
  const unknown = await Promise.all(
    ordersMissingFrom(stale, mined).map((order) => fetchOrderDetails(signer, order)),
  );
  return records.update(stale.id, (record) => {
    const lacking = ordersMissingFrom(record, mined);
    const news = unknown.filter(({ order }) => lacking.includes(order));
    // Once an order is mined, `settle` has nothing left to do unless the order was for a move.
    const isSettled =
      record.pending?.kind !== "move" && record.pending && withoutUnminedOrder(record, mined).pending;
    if ((news.length === 0 && !isSettled) || record.isClosed) return record;
    const base = { ...withoutUnminedOrder(record, mined), pending: undefined, isPreparing: undefined };
    return news.reduce<RunRecord>((next, one) => withOrder(next, one, mined, records.now()), base);
  });
}

async function fetchOrderDetails(signer: Signer, order: RunSummary): Promise<UnrecordedOrder> {
  const { market, links } = signer;
  // The order must be adopted even if its provider is lost. The run's watch reports that.
  const unlessSilent = <Value>(asked: Promise<Value>) => asked.catch(() => undefined);
  const leases = order.leases.map(async (lease) => {
    const { node, taskId, index } = lease;
    const [{ offer }, status, specs] = await Promise.all([
      market.node(node),
      unlessSilent(askStatus(links, lease)),
      unlessSilent(links.ask(node, "spec", { taskId, index }, timeoutSignal(REQUEST_TIMEOUT_MS))),
    ]);
    const isWaiting = status?.phase === "waiting" || (status?.phase === "over" && status.attempt === 0);
    const sealedSpec = (isWaiting ? undefined : specs?.digests[0]) ?? zeroHash;
    return { ...lease, provider: offer?.name ?? node, sealedSpec, isWaiting };
  });
  const lease = order.leases[0] as LeaseSummary;
  const spec = unlessSilent(
    fetchSpec({ ...signer, lease, order: order.order, signal: timeoutSignal(REQUEST_TIMEOUT_MS) }),
  );
  return { order, spec: await spec, leases: await Promise.all(leases) };
}

function withOrder(
  record: RunRecord,
  unknown: UnrecordedOrder,
  mined: readonly RunSummary[],
  now: number,
): RunRecord {
  const { order, spec, leases } = unknown;
  const { run, foreign, task } = record;
  const before = runOf(record);
  const [lease] = leases as [UnrecordedOrder["leases"][number]];
  const stateOf = (own: { taskId: Hex; index: number }) =>
    mined.find(({ taskId }) => taskId === own.taskId)?.leases[own.index];
  const ended = before?.leases.findIndex((own) => stateOf(own)?.state !== "running") ?? 0;
  const site = before?.leases.length === 1 ? 0 : (spec?.site ?? Math.max(0, ended));
  const old = before?.leases[site] && stateOf(before.leases[site]);
  const oldEnd = old?.endedAt ?? Infinity;
  // A cancelled or unfinished move leaves the run at its current provider.
  const isCalledOff =
    old !== undefined &&
    lease.state !== "completed" &&
    (lease.isWaiting ? oldEnd > order.orderedAt : (lease.endedAt ?? Infinity) < oldEnd);
  const unstarted = isCalledOff ? [] : leases.filter(({ isWaiting }) => isWaiting);
  const unassigned: UnassignedSite = { kind: "lost", until: now + order.order.duration };
  const next = {
    ...record,
    end: isCalledOff ? record.end : undefined,
    vacancies: {
      ...record.vacancies,
      ...Object.fromEntries(unstarted.map((one) => [leaseKey(one), unassigned])),
    },
  };
  if (task === undefined) {
    const own = leases.map(({ taskId, index, node }) => ({ taskId, index, node }));
    const kept = before?.leases.map(({ taskId, index, node }) => ({ taskId, index, node }));
    const { taskId } = before ?? order;
    const later = [...ordersIn(record), order.taskId].filter((one) => one !== taskId);
    const present = kept === undefined ? own : isCalledOff ? kept : kept.toSpliced(site, 1, ...own);
    return { ...next, run: undefined, foreign: { taskId, leases: present, later } };
  }
  // Prefer the node's spec to the task's, because it has the resources that were actually ordered.
  const sent =
    run?.spec ??
    spec ??
    withWorkerLayout(task.spec, leases.length, task.spec.workers / (task.spec.providers ?? 1));
  const hired = leases.map(({ taskId, index, node, provider, ratePerHour, sealedSpec }): OrderedLease => {
    const workers = run?.leases[site]?.workers ?? sent.workers / leases.length;
    const duration = order.order.duration - (leaseSeconds(sent) - sent.duration);
    const terms = { workers, duration, ratePerHour, orderBefore: order.orderedAt };
    return { taskId, index, node, provider, sealedSpec, ...terms };
  });
  if (run === undefined || foreign !== undefined) {
    const { secrets, choice, sizing } = task;
    const first: Run = {
      taskId: order.taskId,
      leases: hired,
      orders: [order.taskId],
      consumer: record.consumer,
      order: order.order,
      spec: sent,
      secrets,
      choice,
      sizing,
    };
    return { ...next, run: first, foreign: undefined };
  }
  if (isCalledOff) return { ...next, run: { ...run, orders: [...run.orders, order.taskId] } };
  const isMoved = old?.state === "completed" || old?.state === "running";
  return { ...next, run: withSuccessor(run, site, leaseAt({ leases: hired }, 0), isMoved) };
}

/**
 * Reconciles the record a final time, once no order can still be in flight. It stops the leases that the run no longer
 * uses, and allows the run to order again.
 */
export async function catchUp(records: RecordAccess, stale: RunRecord): Promise<RunRecord> {
  const record = await adoptOrders(records, stale);
  const { market } = records.access(record.consumer);
  const present = new Set(runOf(record)?.leases.map(leaseKey));
  // If a move is pending, `settle` decides which lease to stop.
  for (const { taskId, leases } of record.pending ? [] : await readMinedOrders(market, ordersIn(record))) {
    const left = leases.filter((lease) => lease.state === "running" && !present.has(leaseKey(lease)));
    if (left.length > 0)
      await market.stopLeases(
        taskId,
        left.map(({ index }) => index),
      );
  }
  return records.update(record.id, (now) =>
    now.unsureUntil === stale.unsureUntil ? { ...now, unsureUntil: undefined } : now,
  );
}

/** Throws if the controller's lease has ended, because one of the user's machines may then have taken over its runs. */
export async function requireControllerLease({ market }: Signer, taskId: Hex, now: number): Promise<void> {
  const [lease, head] = await Promise.all([market.lease(taskId, 0), market.head()]);
  if ((lease?.endsAt ?? 0) <= Math.max(now, Number(head.timestamp)))
    throw new DekuperError("WRONG_STATE", "The controller's own lease is over.", { retryable: true });
}

/** Records a stop that another machine has left on the chain. Returns true if the record did not know of it. */
export async function adoptStop(records: RecordAccess, record: RunRecord): Promise<boolean> {
  const { lease } = record.controller ?? {};
  if (lease === undefined || stopRequestOf(record)) return false;
  const { key, market } = records.access(record.consumer);
  const flags = [stopFlagOf(key, lease.taskId, labelOf(record.name)), stopFlagOf(key, lease.taskId)];
  // A closed allowance may still have money, if the token has refused the refund.
  const signs = await Promise.all([
    isMarkedClosed(market, key),
    ...flags.map((flag) => isStopFlagSet(market, flag)),
  ]);
  if (!signs.includes(true)) return false;
  const request = {
    id: crypto.randomUUID(),
    kind: "stop",
    why: { reason: "requested" },
    now: false,
  } as const;
  await records.update(record.id, (now) => ({ ...now, wishes: [...now.wishes, request] }));
  return true;
}

/** The last check before each order of a managed run. Throws if another supervisor has ordered for the run, or could. */
export async function requireSoleSupervisor(records: RecordAccess, record: RunRecord): Promise<void> {
  const { isHere, lease } = record.controller ?? {};
  const signer = records.access(record.consumer);
  const [mined] = await Promise.all([
    minedOrdersOf(signer, record),
    adoptStop(records, record),
    isHere && lease && requireControllerLease(signer, lease.taskId, records.now()),
  ]);
  if (ordersMissingFrom(record, mined).length === 0) return;
  await records.update(record.id, (now) => ({ ...now, unsureUntil: now.unsureUntil ?? records.now() }));
  throw new DekuperError("WRONG_STATE", "The chain has an order that the record lacks.", { retryable: true });
}
