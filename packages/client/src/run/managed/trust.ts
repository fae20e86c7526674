/** Keeps a controller from widening the user's trust policy. */

import { mergeProviderChoices } from "../../model/provider-choice.ts";
import type { RunRecord } from "../record.ts";

/**
 * Replaces the choice in a reported run with the user's own, so that it makes no node trusted for a takeover or a resume. A
 * machine without the task keeps only the restrictions.
 */
export function withOwnChoice(record: RunRecord): RunRecord {
  const { run, task, pending } = record;
  const restore = (reported: typeof run): typeof run => {
    if (reported === undefined) return undefined;
    const { choice: { only, trust: _, ...restrictions } = {}, ...rest } = reported;
    const choice = task ? task.choice : mergeProviderChoices(restrictions, { among: only });
    return { ...rest, ...(choice && { choice }) };
  };
  return {
    ...record,
    run: restore(run),
    pending: pending?.before ? { ...pending, before: restore(pending.before) } : pending,
  };
}
