import { closedAllowanceError } from "@dekuper/client/internal/account";
import { ADVISED_ORDERS } from "@dekuper/protocol";
import { readAmount } from "../../base/arguments.ts";
import type { Handler } from "../../context/handler.ts";
import { readKey } from "../../context/keys.ts";
import { marketOfKey } from "../../context/session.ts";
import { formatAmount, formatCoin } from "../../output/format.ts";
import { printAlreadyPaid } from "./already-paid.ts";

/**
 * `dekuper account deposit AMOUNT`: moves the spending key's tokens into escrow. With `--from`, another wallet pays, and
 * also tops up the spending key's gas.
 */
export const deposit: Handler<{ from?: string }> = async (context, [text = ""], { from }) => {
  const session = await context.session();
  const { market: own, key, token } = session;
  const closed = await closedAllowanceError(session);
  if (closed !== undefined) throw closed;
  const { network } = own;
  const to = key.account.address;
  const payer = from === undefined ? key : await readKey(from, context);
  const { address } = payer.account;
  const market =
    from === undefined ? own : marketOfKey((await context.findNetwork()).stateDir, network, payer);
  const amount = readAmount(text, token, (await market.funds(address)).tokens);
  const coin = from === undefined ? 0n : await coinLacking();
  const along = coin === 0n ? "" : ` and ${formatCoin(coin, network)} for gas`;
  await context.confirm(`Move ${formatAmount(amount, token)}${along} from ${address} into escrow?`);
  context.progress.step(`depositing ${formatAmount(amount, token)}`);
  const intent = { kind: "deposit", to, amount } as const;
  const { free, ...sent } = await market.payments.make(intent, async ({ earlier, onSigned }) => ({
    ...(earlier ?? (await market.deposit(amount, { to, coin, onSigned }))),
    free: (await market.funds(to)).free,
  }));
  return {
    json: { ...sent, account: to, from: address, amount, coin, free },
    print: (out) => {
      out.paragraph(
        `Deposited ${formatAmount(amount, token)}. Your balance is ${out.bold(formatAmount(free, token))}.`,
      );
      printAlreadyPaid(out, "deposit", sent);
      out.next("dekuper run --help");
    },
  };

  async function coinLacking(): Promise<bigint> {
    const [wanted, { coin }] = await Promise.all([market.coinFor(ADVISED_ORDERS), market.funds(to)]);
    return coin < wanted ? wanted - coin : 0n;
  }
};
