/** Tells which runs need a supervisor, a stop or the user's word. */

import type { InternalOverview } from "./overview.ts";
import { isOpenRequest, type RunRecord, stopRequestOf } from "./record.ts";

/** An order that nobody has worked on for this long goes on only if the user says so. */
const ABANDONED_AFTER_MS = 10 * 60_000;

/** Tells whether a run is unfinished, or still has a pending request such as a stop. */
export const hasWorkLeft = ({ isClosed, wishes }: RunRecord): boolean =>
  !isClosed || wishes.some(isOpenRequest);

/** The chain decides for a run whose record no supervisor has written, because such a record is never closed. */
export const needsSupervisor = ({ record, isActive }: InternalOverview): boolean =>
  record === undefined || record.revision === 0 ? isActive : hasWorkLeft(record);

/** Tells whether this machine should supervise an active run, but no process does. */
export const isUnattended = ({ isActive, phase, supervisor, record }: InternalOverview): boolean =>
  isActive &&
  phase !== "warm" &&
  supervisor === undefined &&
  record !== undefined &&
  record.foreign === undefined;

/** Tells whether an order was left unfinished a while ago. */
export function isAbandonedOrder(
  { record, tasks, supervisor }: InternalOverview,
  nowMs = Date.now(),
): boolean {
  if (record === undefined || record.isClosed || record.wishes.length > 0) return false;
  const triedAt = Math.max(record.createdAt, (record.retries.hire?.againAt ?? 0) * 1000);
  return tasks.length === 0 && supervisor === undefined && nowMs - triedAt > ABANDONED_AFTER_MS;
}

/** A run whose controller is gone may look ended here, while the machine that started it searches for a provider. */
export const mayCostMore = ({ isActive, controller, record }: InternalOverview): boolean =>
  isActive ||
  (controller?.isGone === true &&
    record !== undefined &&
    (record.task ?? record.end?.outcome ?? stopRequestOf(record)) === undefined);
