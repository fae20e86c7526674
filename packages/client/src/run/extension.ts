import { costOf, DekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { readCommitments, type Shortfall, shortfallOfRunning } from "../chain/balance.ts";
import type { ExtensionCost } from "../lease/order/extend.ts";
import { totalRateOf } from "../lease/order/limits.ts";
import { leaseKey, type NodeLeaseRef } from "../model/run.ts";
import { addressOf } from "../transport/signer.ts";
import type { Account } from "./account.ts";
import { planControllerExtension } from "./managed/extension.ts";
import type { RecordedOverview } from "./overview.ts";
import { budgetOf, type ExtendRequest } from "./record.ts";

/** What an extension costs, and whether the budget and the balance cover it. */
export interface ExtensionProposal extends ExtensionCost {
  /** The run's budget. Null if it is unknown, because another machine or an earlier release ordered the run. */
  readonly budget: bigint | null | undefined;
  readonly shortfall?: Shortfall | undefined;
}

/** Prices an extension, and returns its request once `confirm` agrees. Without `confirm`, it must fit the run's budget. */
export async function prepareExtendRequest(
  account: Account,
  run: RecordedOverview,
  seconds: number,
  {
    confirm,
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
  const atMost = run.atMost + more;
  const budget =
    budgetOf(record) ?? ((record.terms && !record.controller) || record.origin.file ? undefined : null);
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
  const isAbove = typeof budget === "bigint" && atMost > budget;
  if (confirm === undefined && isAbove)
    throw new DekuperError("NOT_ALLOWED", "The run was not extended: it could cost more than its budget.", {
      details: { more, atMost, budget },
    });
  const provision = record.controller && (await planControllerExtension(account, run, seconds));
  await confirm?.({ more: more + (provision?.more ?? 0n), atMost, budget, shortfall });
  await provision?.provide(isAbove ? atMost - budget : budget === null ? more : 0n, signal);
  const request = {
    id: crypto.randomUUID(),
    kind: "extend",
    seconds,
    budget: isAbove ? atMost.toString() : undefined,
  } as const;
  return provision ? { ...request, upTo: run.extendedSeconds + seconds } : request;
}
