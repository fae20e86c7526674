import { isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../context/context.ts";
import { formatCoin } from "../output/format.ts";

/** Refills the gas of the account's allowances, and says so. After a failure, a later command tries again. */
export async function refillAllowances(context: CommandContext): Promise<void> {
  const { dekuper, market } = await context.session();
  const refills = await dekuper.allowances.refill().catch((error: unknown) => {
    if (!isDekuperError(error)) throw error;
    if (error.code === "RPC_UNAVAILABLE") return; // the account may not even have allowances
    context.progress.clear();
    context.out.warn(`The gas of your allowances was not refilled. ${error.message}`);
  });
  for (const { name, coin } of refills ?? []) {
    context.progress.clear();
    context.out.remark(`Sent ${formatCoin(coin, market.network)} to ${name}, which was low on gas.`);
  }
}
