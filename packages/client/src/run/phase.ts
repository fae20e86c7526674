/**
 * Derives a run's phase. Nothing sets a phase directly, so it cannot disagree with the rest of the record.
 *
 * The record alone gives the phase that is stored. It goes stale once no supervisor updates it, so a reader passes in what the chain shows too.
 */

import { MIN_SECONDS } from "@dekuper/protocol";
import type { RunState, RunSummary } from "../chain/runs.ts";
import { canBeMined } from "../lease/order/mining.ts";
import type { RunRef } from "../model/run.ts";
import {
  isOpenRequest,
  type Phase,
  type RunRecord,
  runOf,
  stopRequestOf,
  unassignedSitesOf,
} from "./record.ts";

export function newRecord(
  fields: Pick<RunRecord, "id" | "consumer" | "name" | "createdAt"> & Partial<RunRecord>,
): RunRecord {
  const record = {
    revision: 0,
    phase: "waiting",
    origin: {},
    vacancies: {},
    wishes: [],
    retries: {},
  } as const;
  return withPhase({ ...record, ...fields });
}

/** Creates the record for a run that another machine ordered. */
export function foreignRecord(
  {
    taskId,
    consumer,
    name,
    orderedAt,
    leases,
  }: RunRef & Pick<RunRecord, "consumer" | "name"> & { readonly orderedAt: number },
  notes?: Partial<RunRecord>,
): RunRecord {
  const foreign = { taskId, leases: leases.map(({ taskId, index, node }) => ({ taskId, index, node })) };
  return newRecord({ ...notes, id: taskId, consumer, name, createdAt: orderedAt * 1000, foreign });
}

export const withPhase = (record: RunRecord): RunRecord => ({ ...record, phase: phaseOf(record) });

/** What the chain and the locks currently show about a run. */
interface ObservedState {
  /** The run's mined orders. */
  readonly tasks: readonly RunSummary[];
  readonly state: RunState | "waiting";
  /** True while the run is billed. */
  readonly isPaid: boolean;
  readonly isSupervised: boolean;
  /** Unix time. */
  readonly now: number;
}

export function phaseOf(record: RunRecord | undefined, observed?: ObservedState): Phase {
  if (record === undefined) return observed?.isPaid ? "running" : "ended";
  return observed === undefined ? phaseFromRecord(record) : phaseFromChain(record, observed);
}

/** A stop is not complete while one of the run's orders can still be mined. */
export function isStopAwaitingOrder(
  { phase, pending, wishes }: RunRecord,
  { tasks, now }: ObservedState,
): boolean {
  if (phase !== "stopping" || pending === undefined) return false;
  const isSettled = wishes.some((request) => request.kind === "stop" && !isOpenRequest(request));
  return (
    !isSettled &&
    canBeMined(pending.lease, now) &&
    !tasks.some(({ taskId }) => taskId === pending.lease.taskId)
  );
}

function phaseFromChain(record: RunRecord, observed: ObservedState): Phase {
  if (isStopAwaitingOrder(record, observed)) return "stopping";
  const { tasks, state, isPaid, isSupervised, now } = observed;
  const { phase, pending, terms, warmUntil = 0, end } = record;
  const isStopped = stopRequestOf(record) !== undefined;
  const isOrdering = pending !== undefined && canBeMined(pending.lease, now);
  if (phase === "warm") return isPaid && warmUntil > now ? phase : "ended";
  if (phase === "ended") {
    if (!isPaid || now < (end?.at ?? 0) + 2 * MIN_SECONDS) return phase;
    return isStopped ? "stopping" : "running";
  }
  if (tasks.length === 0) return isSupervised || isOrdering || (terms?.waits && !isStopped) ? phase : "ended";
  if (isPaid) return phase === "hiring" && !isSupervised ? "running" : phase;
  const isSearching =
    pending !== undefined || unassignedSitesOf(record).some((one) => one !== undefined && one.until > now);
  if (isSearching && !isStopped && end === undefined && pending?.kind !== "first") return phase;
  if (!isSupervised) return "ended";
  return isStopped || state === "completed" ? "delivering" : phase;
}

function phaseFromRecord(record: RunRecord): Phase {
  const { pending, isPreparing, wishes, retries } = record;
  const isStopped = stopRequestOf(record) !== undefined;
  if (record.isClosed) return record.warmUntil !== undefined && !isStopped ? "warm" : "ended";
  if (record.end !== undefined) return "delivering";
  if (isStopped) return "stopping";
  if (pending !== undefined)
    return ({ first: "hiring", rerun: "hiring", replace: "replacing", move: "moving" } as const)[
      pending.kind
    ];
  if (runOf(record) === undefined)
    return isPreparing || !(record.terms?.waits || retries.hire) ? "hiring" : "waiting";
  const unassigned = unassignedSitesOf(record).find(Boolean);
  if (unassigned !== undefined) return unassigned.kind === "moved" ? "moving" : "replacing";
  return isPreparing || wishes.some((request) => request.kind === "move" && isOpenRequest(request))
    ? "moving"
    : "running";
}
