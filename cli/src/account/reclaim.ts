import { isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { formatAmount } from "../output/format.ts";

/** Takes back what is locked for vanished providers, and says so. If that fails, the command goes on and a later one tries again. */
export async function reclaim(context: CommandContext): Promise<void> {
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
