/** Decides which runs may share a machine. These are pure functions of the records. */

import { costOf, leaseSeconds, type RunStatus, rerunProblem, type TaskSpec } from "@dekuper/protocol";
import { budgetAfter } from "../../model/budget.ts";
import { budgetOf } from "../budget.ts";
import { shapeOf } from "../line/shape.ts";
import { type RunRecord, stopRequestOf } from "../record.ts";

/** What a node says about a machine that it holds. */
export type MachineHold = Omit<NonNullable<RunStatus["handOver"]>, "isTaken"> &
  Pick<RunStatus, "extendedSeconds">;

/** Tells whether a task needs a lease of its own: for its peers, its files or its bucket. */
export const isTiedToLease = ({ providers, keep, checkpoints }: TaskSpec): boolean =>
  (providers ?? keep ?? checkpoints) !== undefined;

/**
 * Tells whether a run may pass its machine on, or take another's. A controller recovers its runs from their orders, so each
 * of them needs one.
 */
export function mayShareMachine(record: RunRecord): boolean {
  const { task, controller, trial, reuses } = record;
  const exception = controller ?? trial?.replica ?? reuses ?? stopRequestOf(record);
  return task !== undefined && exception === undefined && !isTiedToLease(task.spec);
}

/** Tells whether a run that waits for its first provider can have the machine on which `holder` has ended. */
export function fitsMachine(waiting: RunRecord, holder: RunRecord, { at, endsAt }: MachineHold): boolean {
  const [next, last, lease] = [waiting.task, holder.task, holder.run?.leases[0]];
  // Saved work is uploaded before an order, while nothing is billed.
  if (!next || !last || !lease || !mayShareMachine(waiting) || waiting.resumes !== undefined) return false;
  const rateCaps = [next.rateCap, waiting.terms?.ratePerHour];
  // If this machine vanishes, only the lease's end limits what the node can claim.
  const mostSeconds = Math.max(endsAt - at, leaseSeconds(next.spec));
  return (
    shapeOf(waiting) === shapeOf(holder) &&
    rerunProblem(last.spec, next.spec) === undefined &&
    last.spec.login?.username === next.spec.login?.username &&
    JSON.stringify(last.project) === JSON.stringify(next.project) &&
    rateCaps.every((cap) => cap === undefined || lease.ratePerHour <= BigInt(cap)) &&
    budgetAfter(budgetOf(waiting)).allows(costOf(lease.ratePerHour, mostSeconds))
  );
}
