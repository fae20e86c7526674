import { costOf, DekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { readCommitments, type Shortfall, shortfallOfRunning } from "../chain/balance.ts";
import type { ExtensionCost } from "../lease/order/extend.ts";
import { defaultMarginOf, totalRateOf } from "../lease/order/limits.ts";
import { budgetAfter } from "../model/budget.ts";
import { leaseKey, type NodeLeaseRef } from "../model/run.ts";
import { addressOf } from "../transport/signer.ts";
import type { Account } from "./account.ts";
import { budgetOf, hasDefaultBudget } from "./budget.ts";
import { planControllerExtension } from "./managed/extension.ts";
import type { RecordedOverview } from "./overview.ts";
import type { ExtendRequest } from "./record.ts";
import { isReplica } from "./roles/members.ts";

/** What an extension costs, and whether the budget and the balance cover it. */
export interface ExtensionProposal extends ExtensionCost {
  /** The budget that the user chose. Null if it is unknown, because another machine or an earlier release ordered the run. */
  readonly budget: bigint | null | undefined;
  /** True if `atMost` exceeds `budget`, so that the extension raises it. */
  readonly isAboveBudget: boolean;
  /** What a default budget rises by besides `more`, so that the added time can move to another provider too. */
  readonly margin: bigint;
  readonly shortfall?: Shortfall | undefined;
}

/** Prices an extension, and returns its request once `confirm` agrees. Without `confirm`, it must fit a budget that the user chose. */
export async function prepareExtendRequest(
  account: Account,
  run: RecordedOverview,
  seconds: number,
  {
    confirm = requireWithinBudget,
    signal,
  }: {
    readonly confirm?: ((proposal: ExtensionProposal) => Promise<void>) | undefined;
    readonly signal: AbortSignal;
  },
): Promise<ExtendRequest> {
  const { record } = run;
  const access = account.access(run.consumer);
  const running =
    run.phase === "replacing" ? run.leases : run.leases.filter(({ state }) => state === "running");
  const more = costOf(totalRateOf(running), seconds);
  const before = budgetOf(record);
  const isDefault = hasDefaultBudget(record);
  const margin = isDefault ? defaultMarginOf(more) : 0n;
  const needed = ((isDefault && before) || run.atMost) + more + margin;
  const { excess } = budgetAfter(before, needed);
  const atMost = before === undefined ? needed : before + excess;
  const isKnown = (record.terms && !record.controller) || record.origin.file;
  const budget = isDefault ? undefined : (before ?? (isKnown ? undefined : null));
  const payers = new Set([access, account.signers[0]].map(addressOf));
  const all = await Promise.all([...payers].map((payer) => readCommitments(access.market, payer)));
  const isOwn = (lease: NodeLeaseRef | { taskId: Hex; index: number }) =>
    running.some((one) => leaseKey(one) === leaseKey(lease));
  const leases = all
    .flatMap(({ leases }) => leases)
    .map((lease) => (isOwn(lease) ? { ...lease, duration: lease.duration + seconds } : lease));
  const shortfall = shortfallOfRunning(
    { free: all.reduce((sum, { free }) => sum + free, 0n), leases },
    running,
  );
  const isAboveBudget = !isDefault && excess > 0n;
  const provision = record.controller && (await planControllerExtension(account, run, seconds));
  await confirm({ more: more + (provision?.more ?? 0n), margin, atMost, budget, isAboveBudget, shortfall });
  const request: ExtendRequest = {
    id: crypto.randomUUID(),
    kind: "extend",
    seconds,
    budget: excess > 0n ? atMost.toString() : undefined,
    ...((provision || isReplica(record)) && { upTo: run.extendedSeconds + seconds }),
  };
  await provision?.provide(request, budget === null ? more : excess, signal);
  return request;
}

/** The answer to an extension that nobody is asked about. */
export async function requireWithinBudget({
  more,
  atMost,
  budget,
  isAboveBudget,
}: ExtensionProposal): Promise<void> {
  if (isAboveBudget)
    throw new DekuperError("NOT_ALLOWED", "The run was not extended: it could cost more than its budget.", {
      details: { more, atMost, budget },
    });
}
