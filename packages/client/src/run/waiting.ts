/** Says why a run has no provider, and when it can expect one. */

import { formatSeconds } from "@dekuper/protocol";
import { isPreemption } from "../model/ends.ts";
import type { StoredError } from "../model/stored-error.ts";
import { type RunRecord, unassignedSitesOf } from "./record.ts";

/** The `reason` of the error with which a launch waits for the run in the task's `after`. */
export const AWAITS_RUN = "awaits-run";

export const isAwaitingRun = ({ details }: StoredError): boolean => details.reason === AWAITS_RUN;

/** Says what a run that has not been ordered waits for. */
export function describeAwaited(record: RunRecord | undefined): string {
  const { isPending, label } = record?.task?.inheritance ?? {};
  return isPending ? `${label} to succeed` : "a free provider";
}

/** Says when a failed search expects room, if its providers know. `now` is Unix time. */
export function describeExpectedCapacity({ details }: StoredError, now: number): string | undefined {
  const minutes = Math.ceil((Number(details.freeAt) - now) / 60);
  return minutes > 0
    ? `Room is expected within ${formatSeconds(60 * minutes)}, unless others come first.`
    : undefined;
}

/** Says why a step is waiting for its next try. */
export function describeWait(error: StoredError, now: number): string {
  const [reason, room] = [`${error.details.busy ?? error.message}`, describeExpectedCapacity(error, now)];
  return room === undefined ? reason : `${reason.replace(/\.?$/, ".")} ${room}`;
}

/** Tells whether a run lacks a provider because it was preempted. */
export const isPreempted = (record: RunRecord | undefined): boolean =>
  record !== undefined && unassignedSitesOf(record).some((site) => isPreemption(site?.kind));
