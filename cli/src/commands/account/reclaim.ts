import { isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import { formatAmount } from "../../output/format.ts";

/**
 * Reclaims money that is still locked for providers that have disappeared, and reports the amount. A failure only prints a
 * warning, and a later command tries again.
 */
export async function reclaimLockedFunds(context: CommandContext): Promise<void> {
  const { market, token } = await context.session();
  const found = await market.reclaim().catch((error: unknown) => {
    if (!isDekuperError(error)) throw error;
    context.progress.clear();
    context.out.warn(`Money that is locked for vanished providers was not taken back. ${error.message}`);
  });
  if (!found?.amount) return;
  context.progress.clear();
  context.out.note(`Took back ${formatAmount(found.amount, token)} that a provider never claimed.`);
}
