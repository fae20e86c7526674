/** Says why a run has no provider, and when it can expect one. */

import { formatSeconds } from "@dekuper/protocol";
import { isPreemption } from "../model/ends.ts";
import type { StoredError } from "../model/stored-error.ts";
import type { SupervisorEvent } from "./events.ts";
import { placeIn } from "./queue-place.ts";
import { type RunRecord, unassignedSitesOf } from "./record.ts";

/** How often a supervisor checks the record for changes made by other processes. */
export const POLL_INTERVAL_MS = 1_000;

/** The `reason` of the error with which a launch waits for the run in the task's `after`. */
export const AWAITS_RUN = "awaits-run";

export const isAwaitingRun = ({ details }: StoredError): boolean => details.reason === AWAITS_RUN;

/** Says what a run that has not been ordered waits for. */
export function describeAwaited(record: RunRecord | undefined): string {
  const { isPending, label } = record?.task?.inheritance ?? {};
  return isPending ? `${label} to succeed` : "a free provider";
}

/** Says where a failed search has queued, and when it expects room, if its providers know. `now` is Unix time. */
export function describeExpectedCapacity(error: StoredError, now: number): string | undefined {
  const place = placeIn(error);
  const minutes = Math.ceil((Number(place ? place.expectedStartAt : error.details.freeAt) - now) / 60);
  const time = minutes > 0 ? formatSeconds(60 * minutes) : undefined;
  if (place === undefined) return time && `Room is expected within ${time}, unless others come first.`;
  return `Position ${place.position} in the queue of ${place.provider}${time ? `, expected to start within ${time}` : ""}.`;
}

/** Says why a step is waiting for its next try. */
export function describeWait(error: StoredError, now: number): string {
  const [reason, room] = [`${error.details.busy ?? error.message}`, describeExpectedCapacity(error, now)];
  if (room === undefined) return reason;
  return placeIn(error) ? room : `${reason.replace(/\.?$/, ".")} ${room}`;
}

/** Returns the event that says what the step with this key in `retries` waits for. */
export function waitingActivity(
  record: RunRecord,
  key: string,
  error: StoredError,
  now: number,
): SupervisorEvent {
  const other = key.startsWith("replace ") ? "looking for another provider" : "trying again";
  return {
    kind: "activity",
    doing: key === "hire" ? `waiting for ${describeAwaited(record)}` : other,
    detail: isAwaitingRun(error) ? "unbilled" : describeWait(error, now),
  };
}

/** Tells whether a run lacks a provider because it was preempted. */
export const isPreempted = (record: RunRecord | undefined): boolean =>
  record !== undefined && unassignedSitesOf(record).some((site) => isPreemption(site?.kind));
