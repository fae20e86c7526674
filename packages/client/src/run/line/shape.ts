/** Decides which runs wait in a line, and which of them wait for the same thing. */

import { chosenBudgetOf } from "../budget.ts";
import { type RunRecord, runOf } from "../record.ts";

/**
 * Tells whether a run has nothing to do until a provider is free. The required members of a task with roles are launched together
 * by their lead, and a run whose earlier supervisor may have sent an order must first find out.
 */
export function onlyWaits(record: RunRecord): boolean {
  const { terms, wishes, trial, end, reuses, unsureUntil } = record;
  const hasOtherWork = (runOf(record) ?? end ?? reuses ?? unsureUntil) !== undefined || wishes.length > 0;
  return terms?.waits === true && !hasOtherWork && trial?.replica?.isRequired !== true;
}

/**
 * Returns a key that is equal for runs which the same providers would accept: they need the same machines, image and network, and
 * have the same trust, price limits and predecessor. If one of them finds no provider, the others need not look.
 */
export function shapeOf(record: RunRecord): string {
  const { consumer, task, terms, trial } = record;
  if (task === undefined) return record.id;
  const { spec, sizing, choice, rateCap } = task;
  return JSON.stringify([
    [consumer, trial?.replica && [trial.sweepId, trial.replica.role]],
    [spec.resources, spec.perGpu, sizing, spec.workers, spec.minWorkers, spec.providers, spec.minProviders],
    [spec.image, spec.network, spec.sharedPaths, spec.volumes, spec.inherits?.run],
    [choice, rateCap, terms?.ratePerHour, chosenBudgetOf(record)?.toString()],
  ]);
}

export const inOrderOfSubmission = (one: RunRecord, other: RunRecord): number =>
  one.createdAt - other.createdAt || (one.trial?.number ?? 0) - (other.trial?.number ?? 0);
