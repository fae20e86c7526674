import { DekuperError, parseAmount } from "@dekuper/protocol";
import { parseEther } from "viem";
import { readAddress } from "../arguments.ts";
import { formatAmount, formatCoin } from "../output/format.ts";
import type { Handler } from "../run.ts";

/** `dekuper market issue AMOUNT ADDRESS`, with the founder's key. The credits go straight into the account's balance. */
export const issue: Handler<{ coin: string }> = async (context, [text = "", address = ""], options) => {
  const to = readAddress(address, "address");
  if (!/^\d+(\.\d{1,18})?$/.test(options.coin))
    throw new DekuperError(
      "USAGE",
      `--coin: got ${JSON.stringify(options.coin)}, expected an amount such as 0.01.`,
    );
  const coin = parseEther(options.coin);
  const { market, owner: founder } = await context.ownersMarket("the market's founder");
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
  const funds = await market.funds(founder.account.address);
  if (funds.coin <= coin)
    throw new DekuperError(
      "INSUFFICIENT_GAS",
      `The founder ${founder.account.address} has only ${formatCoin(funds.coin)}, and needs ${formatCoin(coin)} and gas.`,
    );
  const gifts = [amount > 0n && formatAmount(amount, token), coin > 0n && `${formatCoin(coin)} for gas`];
  const words = gifts.filter(Boolean).join(" and ");
  await context.confirm(`Give ${words} to ${to}?`);
  context.progress.step(`giving ${words}`);
  // Credits of an interrupted command are still in the founder's wallet.
  if (amount > funds.tokens) await market.issue(amount - funds.tokens, founder.account.address);
  const sent = await market.deposit(amount, { to, coin });
  return {
    json: { ...sent, to, amount, coin },
    print: (out) => out.paragraph(`Gave ${words} to ${to}.`),
  };
};
