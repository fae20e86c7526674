/** Prices a task with roles. Each role asks for its own offers, and the budget is divided among the replicas. */

import {
  costOf,
  DekuperError,
  formatCost,
  invalidFieldError,
  isDekuperError,
  msg,
  parseAmount,
  setting,
} from "@dekuper/protocol";
import type { TokenInfo } from "../../chain/account.ts";
import { priceAt } from "../../lease/order/limits.ts";
import { budgetAfter } from "../../model/budget.ts";
import type { Account } from "../account.ts";
import { startingPointsOf } from "../groups/resume-trials.ts";
import type { RunOverview } from "../overview.ts";
import { insufficientFundsError, type Proposal, proposeOrder, type RoleProposal } from "../proposal.ts";
import { mayWait, type RunOptions, reportActivity } from "../submission.ts";
import { type BudgetClaim, divideBudget, leastBudgetOf } from "./budget.ts";
import { errorOfMember } from "./launch.ts";
import { proposeManagedGroup } from "./managed.ts";
import type { MemberStart, ProposedGroup, ProposedMember, ReplicaEntry } from "./proposed-group.ts";

const sumOf = (amounts: readonly bigint[]): bigint => amounts.reduce((sum, amount) => sum + amount, 0n);
const highestOf = (amounts: readonly bigint[]): bigint =>
  amounts.reduce((most, amount) => (amount > most ? amount : most), 0n);

export async function proposeGroup(
  account: Account,
  runs: readonly RunOverview[],
  entries: readonly ReplicaEntry[],
  stopped: readonly RunOverview[],
  options: RunOptions,
): Promise<ProposedGroup> {
  const budget = budgetOf(entries[0]?.submission.replica.budget, await account.access().market.token());
  const starts = (await startingPointsOf(account, runs, entries, options)).map((start, at) => ({
    ...start,
    entry: entries[at] as ReplicaEntry,
  }));
  await reportActivity(options, "asking providers");
  const price = (own: readonly MemberStart[]) => priceGroup(account, own, { budget, stopped }, options);
  return options.managed ? proposeManagedGroup(account, starts, budget, options, price) : price(starts);
}

async function priceGroup(
  account: Account,
  starts: readonly MemberStart[],
  { budget, stopped }: { readonly budget: bigint | undefined; readonly stopped: readonly RunOverview[] },
  options: RunOptions,
): Promise<ProposedGroup> {
  const { market } = account.access();
  const token = await market.token();
  const byRole = Map.groupBy(starts, ({ entry }) => entry.submission.replica.role);
  const pricing = [...byRole.values()].map(async (replicas): Promise<ProposedMember[]> => {
    const [{ access, task, entry }] = replicas as [(typeof replicas)[number]];
    const waits = mayWait(entry.submission, task, options) || options.waitIfBusy === true;
    const how = {
      stopped,
      trials: replicas.length,
      waits,
      storesAtOnce: options.storesAtOnce,
      signal: options.signal,
    };
    const ask = (most: bigint | undefined) => proposeOrder(account, access, { ...task, budget: most }, how);
    let asked = await ask(budget);
    // If one role alone exceeds the budget, the error should still name what all need together.
    if (asked.price === undefined && budget !== undefined) asked = await ask(undefined);
    return replicas.map((start, at) => ({ ...start, proposal: priceOfReplica(asked, at) }));
  });
  const priced = (await Promise.all(pricing)).flat();
  const claims = priced.map(claimOf);
  const isShort = budget !== undefined && !budgetAfter(budget).allows(leastBudgetOf(claims));
  const shares = budget === undefined || isShort ? undefined : divideBudget(budget, claims);
  const members = priced.flatMap((member, at) =>
    shares === undefined ? member : shares[at] === undefined ? [] : withShare(member, shares[at]),
  );
  const [lead] = members as [ProposedMember];
  const required = members.filter(({ entry }) => entry.submission.replica.isRequired);
  const price = totalPriceOf(members);
  const unfit = members.find(({ proposal }) => proposal.price === undefined);
  const prepaid = sumOf(
    required.map(({ proposal, task }) => costOf(proposal.offers[0]?.ratePerHour ?? 0n, task.order.prepaid)),
  );
  const problem = unfit?.proposal.problem
    ? errorOfMember(unfit.entry.submission.replica.role, unfit.proposal.problem)
    : isShort
      ? shortBudgetError(leastBudgetOf(claims), budget, token)
      : prepaid > lead.proposal.account.free
        ? insufficientFundsError(
            prepaid,
            price ? price.atMost - price.margin : prepaid,
            lead.proposal,
            market.network,
          )
        : undefined;
  const roles = [...byRole.keys()].map((name) => roleProposalOf(name, priced, members));
  const isWaiting = required.some(({ proposal }) => proposal.isWaiting);
  const warnings = [...warningsOf(roles), ...uncoveredWarnings(roles, byRole)];
  return {
    members: members.map((member) => ({ ...member, proposal: { ...member.proposal, isWaiting } })),
    proposal: {
      ...lead.proposal,
      task: { ...lead.proposal.task, budget, warnings },
      resume: lead.resume,
      trials: 1,
      isWaiting,
      roles,
      price,
      problem,
    },
  };
}

function budgetOf(text: string | number | undefined, token: TokenInfo): bigint | undefined {
  try {
    return text === undefined ? undefined : parseAmount(text, token);
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    throw invalidFieldError("budget", String(error.details.got), String(error.details.expected));
  }
}

/** The replicas before this one may have filled the cheaper providers. */
function priceOfReplica(role: Proposal, at: number): Proposal {
  const { offers, price, task, isWaiting } = role;
  if (price === undefined) return role;
  const rates = offers.slice(0, at + 1).map((offer) => offer.ratePerHour);
  const ratePerHour = isWaiting || at >= offers.length ? price.ratePerHour : highestOf(rates);
  return { ...role, price: priceAt({ order: task.order }, ratePerHour) }; // the budget is yet to be divided
}

function claimOf({ entry, task, proposal: { offers, price } }: ProposedMember): BudgetClaim {
  const least = costOf(offers[0]?.ratePerHour ?? 0n, task.order.duration);
  const most = highestOf([least, costOf(price?.ratePerHour ?? 0n, task.order.duration)]);
  return { isRequired: entry.submission.replica.isRequired, least, most };
}

function withShare(member: ProposedMember, budget: bigint): ProposedMember {
  const { task, proposal } = member;
  const { price } = proposal;
  const affordable = budgetAfter(budget).rateFor(task.order.duration);
  const limited = { ...task, budget };
  const isDear =
    price !== undefined && !budgetAfter(budget).allows(costOf(price.ratePerHour, task.order.duration));
  const capped = price && priceAt(limited, isDear ? affordable : price.ratePerHour);
  return { ...member, task: limited, proposal: { ...proposal, price: capped } };
}

function totalPriceOf(members: readonly ProposedMember[]): Proposal["price"] {
  const prices = members.flatMap(({ proposal }) => proposal.price ?? []);
  if (prices.length < members.length) return undefined;
  return {
    ratePerHour: sumOf(prices.map(({ ratePerHour }) => ratePerHour)),
    atMost: sumOf(prices.map(({ atMost }) => atMost)),
    margin: sumOf(prices.map(({ margin }) => margin)),
  };
}

function roleProposalOf(
  name: string,
  priced: readonly ProposedMember[],
  members: readonly ProposedMember[],
): RoleProposal {
  const hasRole = ({ entry }: ProposedMember): boolean => entry.submission.replica.role === name;
  const own = members.filter(hasRole);
  const { proposal, resume } = priced.find(hasRole) as ProposedMember;
  return {
    name,
    fewest: own.filter(({ entry }) => entry.submission.replica.isRequired).length,
    most: own.length,
    offers: proposal.offers,
    price: totalPriceOf(own),
    first: { ...proposal, trials: 1, resume },
  };
}

/** A warning that concerns only some roles names them. */
function warningsOf(roles: readonly RoleProposal[]) {
  const all = roles.flatMap(({ name, first }) =>
    (first.task.warnings ?? []).map((warning) => ({ name, warning })),
  );
  return [...Map.groupBy(all, ({ warning }) => warning.message).values()].flatMap((same) => {
    const { warning } = same[0] as (typeof same)[number];
    if (same.length >= roles.length) return warning;
    const names = same.map(({ name }) => name).join(", ");
    return { kind: warning.kind, message: `${names}: ${warning.message}` };
  });
}

const uncoveredWarnings = (roles: readonly RoleProposal[], wanted: ReadonlyMap<string, readonly unknown[]>) =>
  roles.flatMap(({ name, most }) => {
    const all = wanted.get(name)?.length ?? most;
    const message = `The budget covers only ${most} of the ${all} replicas of ${name}.`;
    return most < all ? { kind: "budget", message } : [];
  });

const shortBudgetError = (needs: bigint, budget: bigint, token: TokenInfo): DekuperError =>
  new DekuperError(
    "NO_NODE_FITS",
    `The lead and each role's minimum may cost ${formatCost(needs, token)} together, and the budget is ${formatCost(budget, token)}.`,
    {
      details: { limit: "budget", needs, budget },
      hint: msg`Raise the ${setting("budget")}, or lower the ${setting("duration")}.`,
    },
  );
