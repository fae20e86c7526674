/**
 * Builds the overviews that lists of runs show, by joining orders on the chain with this machine's records.
 *
 * Orders and runs do not map one to one: a run that moves has several orders, and the jobs or reruns on a machine share one. An
 * order without a record is shown as a run of its own. These functions are pure, and contact no provider.
 */

import { HAND_OVER_SECONDS, jobRefOf, MIN_SECONDS } from "@dekuper/protocol";
import { type Address, type Hex, zeroHash } from "viem";
import { costUntil, shareOfOrder } from "../chain/job-costs.ts";
import { mergeOrders, type NamedRun } from "../chain/list-runs.ts";
import { costSoFarOf, isOver, type RunState, type RunSummary } from "../chain/runs.ts";
import { commandDeadlineOf, leaseExtensionSecondsOf } from "../chain/time-limit.ts";
import type { QueuePlace } from "../lease/order/queue-ticket.ts";
import type { Condition } from "../model/conditions.ts";
import { endRuleOf } from "../model/ends.ts";
import { runName, type SpendingKey } from "../model/keys.ts";
import { leaseKey } from "../model/run.ts";
import { conditionsOf } from "./health/run-conditions.ts";
import type { LockHolder } from "./host.ts";
import { type LocalRun, localRunOf } from "./local-run.ts";
import { isHoldingMachine, jobKeyOf, predecessorKeyOf } from "./machines/succession.ts";
import { isStopAwaitingOrder, phaseOf } from "./phase.ts";
import { queuePlaceOf } from "./queue-place.ts";
import {
  isOpenRequest,
  labelOf,
  ordersIn,
  type Phase,
  type RunEnd,
  type RunRecord,
  runOf,
} from "./record.ts";

/** How long an order may be missing from its run's record. After that it is listed by itself, so that no report can hide it. */
const MAX_RECORD_LAG_SECONDS = 60;

/** The current or former controller of a managed run. Amounts are in token base units. */
export interface ControllerOverview {
  readonly taskId: Hex;
  readonly node: Address;
  /** The name of the allowance that pays for the run. */
  readonly allowance: string;
  readonly ratePerHour: bigint;
  /** This run's share of the controller's cost so far. */
  readonly cost: bigint;
  /** True if the controller ended before the run did. */
  readonly isGone: boolean;
}

/**
 * A summary of one run across all its leases, based on the chain and this machine's record. Amounts are in token base
 * units, and times are Unix times.
 *
 * @example
 * const { phase, cost, timeLimitAt } = await run.overview();
 */
export interface RunOverview extends Omit<NamedRun, "state"> {
  /** The run's unique id: its `taskId`, followed on a kept machine by its sequence number, as in `0x12…34-2`. */
  readonly id: string;
  /** The state on the chain. Until the run is ordered, it is `waiting` and has no leases. */
  readonly state: RunState | "waiting";
  readonly phase: Phase;
  /** True while the run is billed, or may still order a provider. */
  readonly isActive: boolean;
  /** When this run started. On a reused kept machine, this is later than `orderedAt`. */
  readonly startedAt: number;
  /** The run's cost so far. By contrast, `paid` is only what providers have claimed, and covers all runs of a kept machine. */
  readonly cost: bigint;
  /** The maximum cost of the run's existing orders. */
  readonly atMost: bigint;
  /** When the command will reach its time limit. Set only while it is running. */
  readonly timeLimitAt?: number | undefined;
  /** The total time added by extensions, including those at former providers. */
  readonly extendedSeconds: number;
  readonly end?: (RunEnd & { readonly isFailure: boolean; readonly label: string }) | undefined;
  /** Set while the run waits in a provider's queue. Without a supervisor it keeps its place, but is skipped. */
  readonly queue?: QueuePlace | undefined;
  /** When the kept machine stops waiting for the next run. */
  readonly warmUntil?: number | undefined;
  /** True if a later run has reused this run's kept machine. */
  readonly isSuperseded: boolean;
  /** The name of the sweep, if the run is a trial. */
  readonly sweep?: string | undefined;
  readonly supervisor?: LockHolder | undefined;
  /** True if the run needs a provider, and nothing will start it, because it has no supervisor. Attach to it. */
  readonly isStranded: boolean;
  /** What keeps failing in the background, such as a stop or the copies of checkpoints. Empty if all is well. */
  readonly conditions: readonly Condition[];
  /** Set for a managed run. The run's `cost` and `paid` include the controller, but its other amounts do not. */
  readonly controller?: ControllerOverview | undefined;
  /** The name of the allowance that ordered the run, if any. */
  readonly allowance?: string | undefined;
  /** @internal False for a foreground run that is still being ordered or has failed before its order, and for a deleted run. */
  readonly isListed: boolean;
  /** @internal The run's orders, oldest first. */
  readonly tasks: readonly RunSummary[];
  /** @internal Missing if this machine has neither submitted the run nor attached to it. */
  readonly local?: LocalRun | undefined;
}

/**
 * An overview with the record that it was made from. Every overview carries it, but only the SDK has this type. What the SDK
 * hands out is typed as `RunOverview`, so the compiler keeps the command and the app away from the stored format.
 */
export interface InternalOverview extends RunOverview {
  readonly record?: RunRecord | undefined;
}

/** Returns the record behind an overview that is typed for the front ends. No entry exports it. */
export const recordIn = (run: InternalOverview | undefined): RunRecord | undefined => run?.record;

/** The overview of a run that this machine has a record of. */
export type RecordedOverview = InternalOverview & { readonly record: RunRecord };

interface OverviewSources {
  readonly key: SpendingKey;
  /** The run's orders that were mined, the oldest first. */
  readonly tasks: readonly RunSummary[];
  readonly record?: RunRecord | undefined;
  readonly supervisor?: LockHolder | undefined;
  /** Records to search for other runs on the same kept machine. */
  readonly others?: readonly RunRecord[];
  /** True if another job has the run's machine, although the run's own record does not say so yet. */
  readonly isTaken?: boolean | undefined;
  /** The order of the run's controller. */
  readonly controller?: RunSummary | undefined;
}

/** The orders of a key, the newest first. */
export interface ConsumerOrders {
  readonly key: SpendingKey;
  readonly consumer: Address;
  readonly allowance?: string | undefined;
  readonly tasks: readonly RunSummary[];
}

/** Joins the orders of an account's keys with its records. Returns the newest run first. */
export function overviewsOf(
  ordered: readonly ConsumerOrders[],
  records: readonly RunRecord[],
  supervisors: ReadonlyMap<Hex, LockHolder | undefined>,
  now: number,
): InternalOverview[] {
  const byMachine = Map.groupBy(records, (record) => runOf(record)?.taskId);
  const taken = new Set(records.map(predecessorKeyOf));
  const byConsumer = Map.groupBy(records, ({ consumer }) => consumer);
  const wanted = new Set(records.map(({ controller }) => controller?.lease?.taskId));
  const controllers = new Map(
    ordered.flatMap(({ tasks }) =>
      tasks.flatMap((task) => (wanted.has(task.taskId) ? [[task.taskId, task] as const] : [])),
    ),
  );
  const runs = ordered.flatMap(({ key, consumer, allowance, tasks }) => {
    const byId = new Map(tasks.map((task) => [task.taskId, task]));
    const own = (byConsumer.get(consumer) ?? []).filter(({ id }) => !controllers.has(id));
    const recorded = own.map((record) => {
      const others = byMachine.get(runOf(record)?.taskId ?? "0x") ?? [];
      const mined = ordersIn(record).flatMap((id) => byId.get(id) ?? []);
      const [supervisor, controller] = [
        supervisors.get(record.id),
        controllers.get(record.controller?.lease?.taskId ?? "0x"),
      ];
      const isTaken = isHoldingMachine(record) && taken.has(jobKeyOf(record));
      return overviewOf({ key, tasks: mined, record, supervisor, others, isTaken, controller }, now);
    });
    const known = new Set(own.flatMap(ordersIn));
    const active = recorded.filter(({ isActive }) => isActive);
    const rest = tasks
      .filter(({ taskId }) => !known.has(taskId) && !controllers.has(taskId))
      .filter((task) => !active.some((run) => isAboutToRecord(run, task, key, now)))
      .map((task) => overviewOfOrder(key, task, now));
    // Orders placed in the same second keep their sequence from the chain.
    const places = new Map(tasks.map(({ taskId }, at) => [taskId, at]));
    const placeOf = ({ taskId }: InternalOverview) => places.get(taskId) ?? -1;
    const all = [...recorded, ...rest].sort((one, other) => placeOf(one) - placeOf(other));
    return allowance === undefined
      ? all
      : all.map((run) => ({ ...run, allowance, name: sanitizeName(run.name) }));
  });
  return runs.sort((one, other) => other.startedAt - one.startedAt);
}

/** An order that is over never changes, and the chain's cache returns the same object, so each poll can reuse its overview. */
const endedOrders = new WeakMap<RunSummary, InternalOverview>();

function overviewOfOrder(key: SpendingKey, task: RunSummary, now: number): InternalOverview {
  const overview = endedOrders.get(task) ?? overviewOf({ key, tasks: [task] }, now);
  if (isOver(task)) endedOrders.set(task, overview);
  return overview;
}

/**
 * Tells whether an order that no record has is the newest of an active run. A record and the chain are not read at the
 * same instant, so the run's supervisor can order in between. In a controller's allowance, only the name shows whose it is.
 */
function isAboutToRecord(
  { record, supervisor, name }: InternalOverview,
  { taskId, order, orderedAt }: RunSummary,
  key: SpendingKey,
  now: number,
): boolean {
  if (now >= orderedAt + MAX_RECORD_LAG_SECONDS) return false;
  return (
    taskId === record?.id || (supervisor?.isController === true && runName(key, order) === labelOf(name))
  );
}

/** Makes a name safe to print and to use as a folder name. The holder of an allowance can put any bytes into a label. */
export const sanitizeName = (name: string): string => name.replaceAll(/[^a-z0-9-]/g, "_");

export function overviewOf(known: OverviewSources, now: number): InternalOverview {
  const { key, tasks, record, supervisor, others = [] } = known;
  const { round = 1, end, trial, deletion } = record ?? {};
  const run = record && runOf(record);
  const takenAt = run?.handOver?.isTaken || known.isTaken ? run?.handOver?.at : undefined;
  const shares = tasks.map((task) =>
    shareOfOrder(task, run ?? {}, task.taskId === run?.leases[0]?.taskId ? takenAt : undefined, now),
  );
  const [first, ...later] = shares.map(({ summary }) => summary);
  const isJob = run?.rerun?.job !== undefined;
  const joined =
    first === undefined
      ? summaryBeforeOrder(record as RunRecord)
      : { ...mergeOrders([first, ...later], run), ...(isJob && { taskId: run.taskId }) };
  let next: RunRecord | undefined;
  for (const other of others) {
    const isLater = run && runOf(other)?.taskId === run.taskId && (other.round ?? 1) > round;
    if (isLater && (next === undefined || (other.round ?? 1) < (next.round ?? 1))) next = other;
  }
  const startedAt = run?.rerun?.at ?? joined.orderedAt;
  const endedAt = next && (runOf(next)?.rerun?.at ?? startedAt);
  const chain = next ? { ...joined, state: "completed" as const, endedAt, paid: 0n } : joined;
  const before = run?.rerun && !isJob ? costUntil(tasks, startedAt) : 0n;
  const total = endedAt === undefined ? sum(shares.map(({ cost }) => cost)) : costUntil(tasks, endedAt);
  const stoppedAt = record?.wishes.find(
    (request) => request.kind === "stop" && !isOpenRequest(request),
  )?.settledAt;
  // A stopped run is still billed for its minimum minute, so trust the recorded stop at first, and later only the chain.
  const isPaid = chain.state === "running" && !(stoppedAt !== undefined && now < stoppedAt + 2 * MIN_SECONDS);
  const observed = { tasks, state: chain.state, isPaid, isSupervised: supervisor !== undefined, now };
  const isStopping = record !== undefined && isStopAwaitingOrder(record, observed);
  const phase = next ? "ended" : phaseOf(record, observed);
  // The controller's RPC may see an order before this machine's RPC does.
  // And a lease that ended for a drain is completed too, so only the controller knows whether the run is over.
  const isAhead =
    supervisor?.isController === true &&
    (phase === "running" || (phase === "delivering" && record?.phase !== "stopping" && end === undefined));
  const { specDigest } = record?.foreign ?? {};
  const { isFailure, label } = endRuleOf(end?.kind ?? "");
  const { controller, paid = 0n } = controllerOf(known, now) ?? {};
  const queue = record && ORDERING_PHASES.includes(phase) ? queuePlaceOf(record) : undefined;
  const billed = shares.flatMap(({ summary: { leases } }) =>
    leases.filter(({ state }) => state === "running").map(leaseKey),
  );
  return {
    ...chain,
    ...(specDigest && { order: { ...chain.order, specDigest } }),
    paid: chain.paid + paid,
    id:
      record?.round === undefined && run?.spec?.keep === undefined
        ? chain.taskId
        : `${chain.taskId}-${round}`,
    name: record?.name ?? runName(key, joined.order),
    phase,
    isActive:
      (isPaid && !(deletion && phase === "ended")) ||
      isStopping ||
      isAhead ||
      ORDERING_PHASES.includes(phase),
    startedAt,
    cost: (total > before ? total - before : 0n) + (controller?.cost ?? 0n),
    atMost: sum(shares.map(({ atMost }) => atMost)),
    timeLimitAt: isPaid && end === undefined ? timeLimitOf(known) : undefined,
    extendedSeconds: extendedSecondsOf(known),
    end: end && { ...end, isFailure, label },
    ...(queue && { queue }),
    warmUntil: phase === "warm" ? record?.warmUntil : undefined,
    isSuperseded: next !== undefined,
    sweep: trial?.sweep,
    supervisor,
    isStranded:
      supervisor === undefined &&
      record !== undefined &&
      record.foreign === undefined &&
      ORDERING_PHASES.includes(phase) &&
      billed.length === 0,
    conditions: record === undefined ? [] : conditionsOf(record, { billed, isOver: phase === "ended" }),
    ...(controller && { controller }),
    isListed: !deletion && (first !== undefined || record?.terms?.waits === true),
    tasks,
    local: record && localRunOf(record),
    record,
  };
}

/** Describes a run without the chain, well enough to find it and to ask its providers. Its amounts are zero. */
export function offlineOverviewOf(key: SpendingKey, record: RunRecord, now: number): InternalOverview {
  const overview = overviewOf({ key, tasks: [], record }, now);
  const { run, phase, end } = record;
  if (run === undefined) return overview;
  const isActive = end === undefined && phase !== "ended";
  const state: RunState = isActive ? "running" : "completed";
  const leases = run.leases.map((lease) => ({
    node: lease.node,
    ...jobRefOf(lease),
    state,
    ratePerHour: 0n,
    paid: 0n,
  }));
  return {
    ...overview,
    taskId: run.taskId,
    leases,
    state,
    phase,
    isActive,
    isStranded: false,
    isListed: true,
  };
}

function controllerOf({ record, controller: order }: OverviewSources, now: number) {
  const { allowance, runs, lease, goneAt } = record?.controller ?? {};
  if (order === undefined || lease === undefined || allowance === undefined) return undefined;
  const [cost, paid] = [costSoFarOf(order, now), order.paid].map((amount) => amount / BigInt(runs || 1)) as [
    bigint,
    bigint,
  ];
  const { taskId, node } = lease;
  const controller = {
    taskId,
    node,
    allowance,
    ratePerHour: order.ratePerHour,
    cost,
    isGone: goneAt !== undefined,
  };
  return { controller, paid };
}

const ORDERING_PHASES: readonly Phase[] = ["waiting", "hiring", "moving", "replacing"];

function summaryBeforeOrder({
  id,
  consumer,
  createdAt,
  run,
  end,
}: RunRecord): Omit<NamedRun, "name" | "state"> & Pick<InternalOverview, "state"> {
  const order = run?.order ?? { specDigest: zeroHash, label: zeroHash, duration: 0, prepaid: 0 };
  const times = { orderedAt: Math.floor(createdAt / 1000), ...(end && { endedAt: end.at }) };
  const state = end === undefined ? "waiting" : "left";
  return { taskId: id, consumer, order, leases: [], state, ratePerHour: 0n, paid: 0n, ...times };
}

function timeLimitOf({ record, tasks }: OverviewSources): number | undefined {
  const limits = tasks.flatMap((order) =>
    order.leases.flatMap(({ index, state }) => {
      const own = record?.run?.leases.find((lease) => lease.taskId === order.taskId && lease.index === index);
      if (state !== "running" || (record?.run !== undefined && own === undefined)) return [];
      return commandDeadlineOf(
        record?.run ?? {},
        own ?? { index, duration: order.order.duration - HAND_OVER_SECONDS },
        order,
      );
    }),
  );
  return limits.length === 0 ? undefined : Math.min(...limits);
}

function extendedSecondsOf({ record, tasks }: OverviewSources): number {
  const { run } = record ?? {};
  const leases = run
    ? [...(run.former ?? []).filter(({ site }) => site === 0), ...run.leases.slice(0, 1)]
    : tasks.flatMap((order) => order.leases.slice(0, 1));
  const since =
    run?.rerun === undefined ? 0 : (leases?.findIndex(({ taskId }) => taskId === run.rerun?.taskId) ?? 0);
  return (leases ?? []).slice(since).reduce((seconds, lease) => {
    const order = tasks.find(({ taskId }) => taskId === lease.taskId);
    return seconds + (order === undefined ? 0 : leaseExtensionSecondsOf(run ?? {}, lease, order));
  }, 0);
}

const sum = (amounts: readonly bigint[]): bigint => amounts.reduce((all, amount) => all + amount, 0n);
