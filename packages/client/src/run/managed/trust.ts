/**
 * Carries the trust policy to a controller, and keeps a controller from widening it.
 *
 * The brief's records name the nodes that were trusted at the launch, because a released controller knows only `only` and
 * `never`. A current controller replaces that list with the task's own choice and the user's settings, and reads the
 * endorsements itself. Each poll from the launching machine repeats those settings.
 */

import { namedNodesOf } from "../../lease/order/chosen-nodes.ts";
import { mergeProviderChoices, type ProviderChoice } from "../../model/provider-choice.ts";
import { type TrustPolicy, trustedNodesOf } from "../../model/trust.ts";
import type { RunRecord } from "../record.ts";

/** Expresses a policy in the fields that every release applies. */
export function resolvedChoiceOf(
  policy: TrustPolicy,
  choice: ProviderChoice | undefined,
): ProviderChoice | undefined {
  const named = namedNodesOf(choice);
  const only =
    policy.exists && choice?.trust === undefined
      ? trustedNodesOf(policy, choice).filter((node) => named?.includes(node) ?? true)
      : named;
  return mergeProviderChoices(choice, { only, never: policy.blocked });
}

export const withTaskChoice = (record: RunRecord, choice: ProviderChoice | undefined): RunRecord => ({
  ...record,
  task: record.task && { ...record.task, choice },
});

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
