import { createMarket, walletClientOf } from "@dekuper/client/internal";
import { ADVISED_ORDERS } from "@dekuper/protocol/internal";
import { readAmount } from "../../base/arguments.ts";
import type { Handler } from "../../context/handler.ts";
import { readKey } from "../../context/keys.ts";
import { formatAmount, formatCoin } from "../../output/format.ts";

/**
 * `dekuper account deposit AMOUNT`: moves the spending key's tokens into escrow. With `--from`, another wallet pays, and
 * also tops up the spending key's gas.
 */
export const deposit: Handler<{ from?: string }> = async (context, [text = ""], { from }) => {
  const { market: own, key, token } = await context.session();
  const { network } = own;
  const to = key.account.address;
  const payer = from === undefined ? key : await readKey(from, context);
  const { address } = payer.account;
  const market =
    from === undefined ? own : createMarket({ network, wallet: walletClientOf(network, payer.account) });
  const amount = readAmount(text, token, (await market.funds(address)).tokens);
  const coin = from === undefined ? 0n : await coinLacking();
  const along = coin === 0n ? "" : ` and ${formatCoin(coin, network)} for gas`;
  await context.confirm(`Move ${formatAmount(amount, token)}${along} from ${address} into escrow?`);
  context.progress.step(`depositing ${formatAmount(amount, token)}`);
  const sent = await market.deposit(amount, { to, coin });
  const { free } = await market.funds(to);
  return {
    json: { ...sent, account: to, from: address, amount, coin, free },
    print: (out) => {
      out.paragraph(
        `Deposited ${formatAmount(amount, token)}. Your balance is ${out.bold(formatAmount(free, token))}.`,
      );
      out.next("dekuper run --help");
    },
  };

  async function coinLacking(): Promise<bigint> {
    const [wanted, { coin }] = await Promise.all([market.coinFor(ADVISED_ORDERS), market.funds(to)]);
    return coin < wanted ? wanted - coin : 0n;
  }
};
