import { requireReceiver, type SentPayment } from "@dekuper/client/internal/account";
import type { Market } from "@dekuper/client/internal/market";
import { coinSymbol, DekuperError, lacksCoin, parseAmount } from "@dekuper/protocol";
import type { Address } from "viem";
import { parseFlagValue } from "../../base/arguments.ts";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import { formatAmount, formatCoin } from "../../output/format.ts";
import { printAlreadyPaid } from "../account/already-paid.ts";

const COIN_DECIMALS = 18;

export interface IssueOptions {
  readonly coin: string;
  readonly monthly?: boolean;
}

/** `amount` and `coin` are as the user typed them. */
interface Gift extends IssueOptions {
  readonly amount: string;
  /** Signs as `founder`. */
  readonly market: Market;
  readonly founder: Address;
  readonly to: Address;
  readonly name?: string | undefined;
  /** Takes turns with other users of the founder's key. */
  readonly exclusively?: <Result>(send: () => Promise<Result>) => Promise<Result>;
}

export async function giveCredits(context: CommandContext, gift: Gift): Promise<CommandResult> {
  const { market, founder: account, to, name = to, exclusively } = gift;
  const coin = parseFlagValue("--coin", () =>
    parseAmount(gift.coin, { symbol: coinSymbol(market.network), decimals: COIN_DECIMALS }),
  );
  requireReceiver(market.network, to);
  const { token, issuer } = await market.inspect();
  const amount = parseAmount(gift.amount, token);
  if (amount + coin === 0n) throw new DekuperError("USAGE", "Give an amount above zero, or --coin.");
  if (amount > 0n && issuer === undefined)
    throw new DekuperError(
      "NOT_ALLOWED",
      `This market pays in ${token.symbol}, which its founder cannot issue.`,
      {
        hint: "Members buy that token, and pay it in with `dekuper account deposit`.",
      },
    );
  const { network } = market;
  const [funds, gas] = await Promise.all([market.funds(account), market.coinFor(1)]);
  const intent = { kind: "grant", to, amount, coin } as const;
  if (funds.coin < coin + gas && !market.payments.mayBePaid(intent))
    throw lacksCoin(network, "give this", { account, has: funds.coin, needs: coin + gas });
  const gifts = [
    amount > 0n && formatAmount(amount, token),
    coin > 0n && `${formatCoin(coin, network)} for gas`,
  ];
  const words = gifts.filter(Boolean).join(" and ");
  if (amount > 0n && (await market.node(to).catch(() => undefined)))
    context.out.warn(`${name} is a node, which orders nothing. Credits belong to its group's account.`);
  await context.confirm(`Give ${words} to ${name}?`);
  context.progress.step(`giving ${words}`);
  const { free, ...sent } = await market.payments.make(intent, async ({ earlier, onSigned }) => {
    const send = async (): Promise<SentPayment> => {
      // An interrupted attempt may have left credits in the founder's wallet, so issue only the difference.
      await market.untilPendingMined?.();
      const { tokens } = await market.funds(account);
      if (amount > tokens) await market.issue(amount - tokens, account);
      return market.deposit(amount, { to, coin, onSigned });
    };
    return { ...(earlier ?? (await (exclusively?.(send) ?? send()))), free: (await market.funds(to)).free };
  });
  return {
    json: { ...sent, to, amount, coin, free },
    print: (out) => {
      out.paragraph(
        `Gave ${words} to ${name}. ${name === to ? "Its" : "The"} balance is ${formatAmount(free, token)}.`,
      );
      printAlreadyPaid(out, "grant", sent);
    },
  };
}
