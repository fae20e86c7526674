import { costOf, HAND_OVER_SECONDS, MAX_RUN_SECONDS } from "@dekuper/protocol";
import { extendRun } from "../../lease/order/extend.ts";
import { transferToAccount } from "../../transport/signer.ts";
import type { Account } from "../account.ts";
import type { RunOverview } from "../overview.ts";
import { hasRemoteController } from "./control.ts";
import { controllerMarginSeconds } from "./proposal.ts";

/** The extra controller time and allowance that a managed run needs when it is extended. */
export interface ControllerExtension {
  /** The maximum additional cost of the controller, in token base units. */
  readonly more: bigint;
  /** Extends the controller's lease, and pays the budget increase into the allowance. */
  provide(raise: bigint, signal: AbortSignal): Promise<void>;
}

export async function planControllerExtension(
  account: Account,
  run: RunOverview,
  seconds: number,
): Promise<ControllerExtension> {
  const { record, consumer, timeLimitAt } = run;
  const now = account.now();
  const access = account.access(record?.parent);
  const own = record && hasRemoteController(record) ? record.controller?.lease : undefined;
  const lease = own && (await access.market.lease(own.taskId, own.index));
  const left = Math.max(0, (timeLimitAt ?? now) - now) + seconds;
  // Nodes do not extend a lease beyond 30 days from now.
  const wanted =
    now +
    Math.min(left + controllerMarginSeconds(left), MAX_RUN_SECONDS - 2 * HAND_OVER_SECONDS) +
    HAND_OVER_SECONDS;
  const lacking = Math.max(0, wanted - (lease?.endsAt ?? wanted));
  return {
    more: costOf(lease?.ratePerHour ?? 0n, lacking),
    provide: async (raise, signal) => {
      if (own !== undefined && lacking > 0)
        await extendRun({ ...access, run: { taskId: own.taskId, leases: [own] }, seconds: lacking, signal });
      await transferToAccount(account.signers[0].market, consumer, raise, 0n);
    },
  };
}
