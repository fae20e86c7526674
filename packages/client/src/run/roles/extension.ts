import { budgetAfter } from "../../model/budget.ts";
import { budgetOf, hasDefaultBudget } from "../budget.ts";
import type { ExtensionProposal } from "../extension.ts";
import type { InternalOverview } from "../overview.ts";

type Confirm = (proposal: ExtensionProposal) => Promise<void>;

/**
 * Runs several members' extensions, and asks once for their total. `runs` are all members of the group. None is extended
 * unless all can be priced.
 */
export async function confirmTogether<Result>(
  runs: readonly InternalOverview[],
  confirm: Confirm,
  extensions: readonly ((agree: Confirm) => Promise<Result>)[],
): Promise<Result[]> {
  const answer = Promise.withResolvers<void>();
  answer.promise.catch(() => undefined); // each extension throws it
  const proposals: ExtensionProposal[] = [];
  const started = extensions.map((extend) => {
    const priced = Promise.withResolvers<void>();
    const done = extend((proposal) => {
      proposals.push(proposal);
      priced.resolve();
      return answer.promise;
    });
    // An extension that repeats an open request asks nothing.
    return { done, priced: Promise.race([priced.promise, done]) };
  });
  await Promise.all(started.map(({ priced }) => priced))
    .then(() => (proposals.length > 0 ? confirm(totalOf(runs, proposals)) : undefined))
    .then(answer.resolve, answer.reject); // awaited below
  await Promise.allSettled(started.map(({ done }) => done)); // the first failure is thrown below
  await answer.promise;
  return Promise.all(started.map(({ done }) => done));
}

function totalOf(
  runs: readonly InternalOverview[],
  proposals: readonly ExtensionProposal[],
): ExtensionProposal {
  const sum = (amounts: readonly bigint[]): bigint => amounts.reduce((all, amount) => all + amount, 0n);
  const more = sum(proposals.map((one) => one.more));
  const margin = sum(proposals.map((one) => one.margin));
  const shares = runs.map(({ record }) => record && budgetOf(record));
  // No member can borrow from another, which may yet need its whole share.
  const overdrawn = proposals.map(({ atMost, budget }) => budgetAfter(budget ?? undefined, atMost).excess);
  const budget = shares.includes(undefined) ? undefined : sum(shares as bigint[]);
  const { shortfall } = proposals.find(({ shortfall }) => shortfall) ?? {};
  if (budget === undefined || runs.some(({ record }) => record && hasDefaultBudget(record))) {
    const before = budget ?? sum(runs.map(({ atMost }) => atMost));
    return {
      more,
      margin,
      atMost: before + more + margin,
      budget: undefined,
      isAboveBudget: false,
      shortfall,
    };
  }
  const isAboveBudget = proposals.some((one) => one.isAboveBudget);
  return { more, margin, atMost: budget + sum(overdrawn), budget, isAboveBudget, shortfall };
}
