import {
  costOf,
  DekuperError,
  formatSeconds,
  HAND_OVER_SECONDS,
  MAX_RUN_SECONDS,
  msg,
  onCommandLine,
} from "@dekuper/protocol";
import { extendRun } from "../../lease/order/extend.ts";
import { budgetAfter } from "../../model/budget.ts";
import { transferToAccount } from "../../transport/signer.ts";
import type { Account } from "../account.ts";
import { budgetOf } from "../budget.ts";
import type { RecordedOverview } from "../overview.ts";
import type { ExtendRequest, RunRecord } from "../record.ts";
import { isLead, isReplica } from "../roles/members.ts";
import { hasRemoteController } from "./control.ts";
import { readExtensionGas } from "./gas.ts";
import { controllerMarginSeconds } from "./proposal.ts";
import { withRequests } from "./report.ts";

/** The extra controller time and allowance that a managed run needs when it is extended. */
export interface ControllerExtension {
  /** The maximum additional cost of the controller, in token base units. */
  readonly more: bigint;
  /**
   * Extends the controller's lease, pays the budget increase and the gas for the added days into the allowance, and records the
   * request. What an interrupted or refused extension has paid counts towards the increase.
   */
  provide(request: ExtendRequest, raise: bigint, signal: AbortSignal): Promise<void>;
}

export async function planControllerExtension(
  account: Account,
  run: RecordedOverview,
  seconds: number,
): Promise<ControllerExtension> {
  const { record, consumer, timeLimitAt } = run;
  const now = account.now();
  const access = account.access(record.parent);
  const own = hasRemoteController(record) ? record.controller?.lease : undefined;
  const lease = own && (await access.market.lease(own.taskId, own.index));
  const left = Math.max(0, (timeLimitAt ?? now) - now) + seconds;
  const { until = Infinity } = (own && record.managedBucket) ?? {};
  if (now + left > until)
    throw new DekuperError(
      "NOT_ALLOWED",
      `The run would outlast the presigned URLs for its bucket, which expire in ${formatSeconds(Math.max(0, until - now))}.`,
      {
        hint: msg`Extend it by less. After its end, ${onCommandLine("`dekuper run --managed --resume`", "a managed resume")} continues it with new URLs.`,
      },
    );
  // Nodes do not extend a lease beyond 30 days from now.
  const wanted =
    now +
    Math.min(left + controllerMarginSeconds(left), MAX_RUN_SECONDS - 2 * HAND_OVER_SECONDS) +
    HAND_OVER_SECONDS;
  // Replicas end with their lead, so only its extension needs more of the controller.
  const lacking = isReplica(record) && !isLead(record) ? 0 : Math.max(0, wanted - (lease?.endsAt ?? wanted));
  return {
    more: costOf(lease?.ratePerHour ?? 0n, lacking),
    provide: async (request, raise, signal) => {
      if (own !== undefined && lacking > 0)
        await extendRun({ ...access, run: { taskId: own.taskId, leases: [own] }, seconds: lacking, signal });
      const [current] = account.signers;
      const coin = await readExtensionGas(current, run.leases.length, seconds);
      // Until its request is recorded, a payment looks like a surplus to the extension of another run.
      const release = await account.host.locks.take(`money of ${consumer}`, { signal });
      try {
        const missing = budgetAfter(await readSurplus(account, record), raise).excess;
        await transferToAccount(current.market, consumer, missing, coin);
        await account.update(record.id, (latest) => withRequests(latest, [request]));
      } finally {
        release();
      }
    },
  };
}

/** Returns what a run's allowance has received beyond the budgets of all its runs, or 0 if this machine lacks one of those. */
async function readSurplus({ controllers }: Account, { consumer, controller }: RunRecord): Promise<bigint> {
  const allowance = (await controllers.allowances.list()).find(({ address }) => address === consumer);
  const runs = await controllers.runsOf(consumer, controller?.lease?.taskId);
  const budgets = runs.flatMap((run) => budgetOf(run) ?? []);
  if (allowance === undefined || budgets.length !== controller?.runs) return 0n;
  const promised = budgets.reduce((sum, budget) => sum + budget, 0n);
  return budgetAfter(allowance.left + allowance.spent, promised).remaining;
}
