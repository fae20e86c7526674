import { requireReceiver } from "@dekuper/client/internal";
import { DekuperError, parseAmount } from "@dekuper/protocol";
import { lacksCoin } from "@dekuper/protocol/internal";
import { parseEther } from "viem";
import { readAddress } from "../arguments.ts";
import { formatAmount, formatCoin } from "../output/format.ts";
import type { Handler } from "../run.ts";

/** `dekuper market issue AMOUNT ADDRESS`: issues credits straight into an account's balance. Requires the founder's key. */
export const issue: Handler<{ coin: string }> = async (context, [text = "", address = ""], options) => {
  const to = readAddress(address, "address");
  if (!/^\d+(\.\d{1,18})?$/.test(options.coin))
    throw new DekuperError(
      "USAGE",
      `--coin: got ${JSON.stringify(options.coin)}, expected an amount such as 0.01.`,
    );
  const coin = parseEther(options.coin);
  const { market, owner: founder } = await context.ownersMarket("the market's founder");
  requireReceiver(market.network, to);
  const { token, issuer } = await market.inspect();
  const amount = parseAmount(text, token);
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
  const account = founder.account.address;
  const [funds, gas] = await Promise.all([market.funds(account), market.coinFor(1)]);
  if (funds.coin < coin + gas)
    throw lacksCoin(network, "give this", { account, has: funds.coin, needs: coin + gas });
  const gifts = [
    amount > 0n && formatAmount(amount, token),
    coin > 0n && `${formatCoin(coin, network)} for gas`,
  ];
  const words = gifts.filter(Boolean).join(" and ");
  if (amount > 0n && (await market.node(to).catch(() => undefined)))
    context.out.warn(`${to} is a node, which orders nothing. Credits belong to its group's account.`);
  await context.confirm(`Give ${words} to ${to}?`);
  context.progress.step(`giving ${words}`);
  // An interrupted attempt may have left credits in the founder's wallet, so issue only the difference.
  if (amount > funds.tokens) await market.issue(amount - funds.tokens, account);
  const sent = await market.deposit(amount, { to, coin });
  const { free } = await market.funds(to);
  return {
    json: { ...sent, to, amount, coin, free },
    print: (out) => out.paragraph(`Gave ${words} to ${to}. Its balance is ${formatAmount(free, token)}.`),
  };
};
