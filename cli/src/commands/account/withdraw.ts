import { requireReceiver, type SpendingKey } from "@dekuper/client/internal/account";
import type { Market } from "@dekuper/client/internal/market";
import { DekuperError } from "@dekuper/protocol";
import { readAddress, readAmount } from "../../base/arguments.ts";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { formatAmount } from "../../output/format.ts";
import { printAlreadyPaid } from "./already-paid.ts";
import { reclaimLockedFunds } from "./reclaim.ts";

/** `dekuper account withdraw AMOUNT`: sends tokens from the escrow balance to a wallet. */
export const withdraw: Handler<{ to?: string }> = async (context, [text = ""], { to }) => {
  const { market, key } = await context.session();
  // With the 0.1.0 contracts, reclaiming locked money scans all event logs, so only `withdraw all` waits for it.
  if (text === "all" || (await market.revision()) > 1) await reclaimLockedFunds(context);
  return withdrawFrom(context, market, key, text, to);
};

/** `dekuper node withdraw AMOUNT`: withdraws a provider's earnings. Requires the node owner's key. */
export const withdrawEarnings: Handler<{ to?: string }> = async (context, [text = ""], { to }) => {
  const { market, owner } = await context.ownersMarket();
  return withdrawFrom(context, market, owner, text, to);
};

async function withdrawFrom(
  context: CommandContext,
  market: Market,
  { account }: SpendingKey,
  text: string,
  named: string | undefined,
): Promise<CommandResult> {
  const token = await market.token();
  const { free } = await market.funds(account.address);
  const to = named === undefined ? account.address : readAddress(named, "--to");
  requireReceiver(market.network, to);
  const amount = readAmount(text, token, free);
  const intent = { kind: "withdrawal", to, amount } as const;
  if (amount > free && !market.payments.mayBePaid(intent)) {
    throw new DekuperError(
      "INSUFFICIENT_FUNDS",
      `${formatAmount(amount, token)} is more than the free balance of ${formatAmount(free, token)}.`,
      { details: { account: account.address, free, needs: amount }, hint: "Give less, or `all`." },
    );
  }
  await context.confirm(`Send ${formatAmount(amount, token)} to ${to}?`);
  context.progress.step(`withdrawing ${formatAmount(amount, token)}`);
  const sent = await market.payments.make(intent, async ({ earlier, onSigned }) =>
    earlier
      ? { ...earlier, free: (await market.funds(account.address)).free }
      : { ...(await market.withdraw(amount, to, { onSigned })), free: free - amount },
  );
  return {
    json: { ...sent, account: account.address, to, amount },
    print: (out) => {
      out.paragraph(`Sent ${out.bold(formatAmount(amount, token))} to ${to}.`);
      printAlreadyPaid(out, "withdrawal", sent);
      out.next("dekuper account statement");
    },
  };
}
