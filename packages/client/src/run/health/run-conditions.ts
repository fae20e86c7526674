/** Finds a run's current conditions: those of its duties, and those of the steps that its supervisor keeps retrying. */

import {
  type Condition,
  conditionOf,
  type DutyType,
  dutyKey,
  isWorthReporting,
} from "../../model/conditions.ts";
import { leaseKey } from "../../model/run.ts";
import { isOpenRequest, type RetryState, type RunRecord, runOf, stopRequestOf } from "../record.ts";
import { isAwaitingRun } from "../waiting.ts";

const REQUEST_DUTIES = { stop: "stop", extend: "extension", move: "move" } as const;

/** Returns the duty that a key of `retries` stands for, unless the run no longer needs that step. */
function dutyOfStep(record: RunRecord, key: string): DutyType | undefined {
  const request = record.wishes.find(({ id }) => key === `wish ${id}`);
  if (request !== undefined) return isOpenRequest(request) ? REQUEST_DUTIES[request.kind] : undefined;
  if (key === "deliver") return record.isDelivered ? undefined : "delivery";
  if (record.isClosed) return undefined;
  const isOpen = {
    settle: record.pending,
    "catch-up": record.unsureUntil,
    conclude: !record.end,
    close: true,
  };
  if (Object.entries(isOpen).some(([step, isNeeded]) => step === key && isNeeded)) return "bookkeeping";
  if (record.end !== undefined || stopRequestOf(record)) return undefined;
  const run = runOf(record);
  if (run === undefined) return key === "hire" ? "launch" : undefined;
  if (!run.leases.some((lease) => key.endsWith(` ${leaseKey(lease)}`))) return undefined;
  return key.startsWith("drain ") ? "move" : "replacement";
}

/**
 * Dates the failure of a step, and adds a condition if the user should hear of it. `message` is the error's, without secrets, and
 * `now` is Unix time.
 */
export function withStepCondition(
  record: RunRecord,
  key: string,
  retry: RetryState,
  message: string,
  now: number,
): RetryState {
  const { error, againAt } = retry;
  const { since = now, condition } = record.retries[key] ?? {};
  const type = dutyOfStep(record, key);
  // Waiting for a busy market is a phase of the run, and no fault.
  const isQueued =
    error.code === "NO_NODE_FITS" &&
    (type === "launch" || (type === "replacement" && error.details.isForNow));
  if (type === undefined || isQueued || isAwaitingRun(error)) return retry;
  const isFinal = againAt === undefined;
  // Any other step that is given up ends the run or refuses a request, with the error as the reason.
  const isReported = isFinal
    ? key === "deliver" || key.startsWith("drain ")
    : condition !== undefined || isWorthReporting({ type }, error, now - since);
  const state = { type, since, ...(isFinal && { isFinal }) };
  const runId = runOf(record)?.taskId ?? record.id;
  return {
    ...retry,
    since,
    ...(isReported && { condition: conditionOf(state, { ...error, message }, runId) }),
  };
}

/** What the chain shows, because a record goes stale without a supervisor. */
interface ChainFacts {
  /** The keys of the leases that are being billed. */
  readonly billed?: readonly string[];
  readonly isOver?: boolean;
}

/** Returns what is failing, the oldest fault first. */
export function conditionsOf(record: RunRecord, { billed, isOver }: ChainFacts = {}): Condition[] {
  const hasEnded = isOver || record.end !== undefined;
  const ofDuties = (record.conditions ?? []).filter(({ type }) => !hasEnded || type === "webhook");
  const ofSteps = Object.entries(record.retries).flatMap(
    ([key, { condition }]) => (dutyOfStep(record, key) && condition) ?? [],
  );
  const isCurrent = ({ type, lease }: Condition): boolean =>
    billed === undefined ||
    (lease === undefined ? type !== "stop" || billed.length > 0 : billed.includes(lease));
  const current = [...ofDuties, ...ofSteps].filter(isCurrent).sort((one, other) => one.since - other.since);
  // Repeated requests to stop fail for the same reason.
  return current.filter((one, at) => current.findIndex((other) => dutyKey(other) === dutyKey(one)) === at);
}
