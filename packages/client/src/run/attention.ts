/** Tells which runs need a supervisor, a stop or the user's word. */

import { inOrderOfSubmission, shapeOf } from "./line/shape.ts";
import type { InternalOverview } from "./overview.ts";
import { isOpenRequest, type RunRecord, stopRequestOf } from "./record.ts";

/** An order that nobody has worked on for this long goes on only if the user says so. */
const ABANDONED_AFTER_MS = 10 * 60_000;

/** Tells whether a run is unfinished, or has a pending request such as a stop. Another machine's is not, if it was only listed. */
export const hasWorkLeft = ({ isClosed, wishes, foreign, revision }: RunRecord): boolean =>
  (!isClosed && !(foreign && revision === 0)) || wishes.some(isOpenRequest);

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

/** Sorts runs as they wait in their lines. Those without a record come last. */
const oldestFirst = <Listed extends InternalOverview>(runs: readonly Listed[]): Listed[] =>
  runs.toSorted(({ record: one }, { record: other }) =>
    one && other ? inOrderOfSubmission(one, other) : Number(!one) - Number(!other),
  );

/** Returns the runs to supervise without being asked. One that sleeps in a line shows no work, but the runs before it do. */
export function runsToTakeUp<Listed extends InternalOverview>(runs: readonly Listed[]): Listed[] {
  const liveShapes = new Set<string>();
  return oldestFirst(runs.filter(needsSupervisor)).filter((run) => {
    const shape = run.record?.terms?.waits ? shapeOf(run.record) : undefined;
    if (isAbandonedOrder(run)) return shape !== undefined && liveShapes.has(shape);
    if (shape !== undefined) liveShapes.add(shape);
    return true;
  });
}

/** A run whose controller is gone may look ended here, while the machine that started it searches for a provider. */
export const mayCostMore = ({ isActive, controller, record }: InternalOverview): boolean =>
  isActive ||
  (controller?.isGone === true &&
    record !== undefined &&
    (record.task ?? record.end?.outcome ?? stopRequestOf(record)) === undefined);
