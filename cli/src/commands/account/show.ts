import {
  type AccountInfo,
  ASK_GIVER_FOR_GAS,
  closedAllowanceError,
  describePayment,
  findGiver,
  senderOf,
} from "@dekuper/client/internal/account";
import type { Market } from "@dekuper/client/internal/market";
import {
  ADVISED_ORDERS,
  addFundsHint,
  chainName,
  chainOfMarket,
  explorerUrl,
  formatCoinNeeded,
  plainText,
  sendCoinWords,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { readAddress } from "../../base/arguments.ts";
import type { Handler } from "../../context/handler.ts";
import { formatAmount, formatCoin, formatSeconds } from "../../output/format.ts";
import { printFields } from "../../output/table.ts";
import { refillAllowances } from "../../runs/refills.ts";
import { reclaimLockedFunds } from "./reclaim.ts";

/** `dekuper account [show] [ADDRESS]`: shows an account's balance and gas, and how long the balance will last. */
export const show: Handler = async (context, [text = ""]) => {
  const own = text === "" ? await context.session() : undefined;
  const market = own?.market ?? (await context.readMarket());
  const address = own?.key.account.address ?? readAddress(text, "address");
  if (own !== undefined) {
    await reclaimLockedFunds(context);
    await refillAllowances(context);
  }
  const [account, token, ratePerHour, former, allowances = []] = await Promise.all([
    market.account(address),
    market.token(),
    currentHourlyCost(market, address),
    Promise.all(
      (own?.dekuper.account.signers.slice(1) ?? []).map(({ key }) => market.funds(key.account.address)),
    ),
    own?.dekuper.allowances.list(),
  ]);
  const inAllowances = allowances.reduce((sum, { left }) => sum + left, 0n);
  const atFormerKeys = former.reduce((sum, { free, tokens }) => sum + free + tokens, 0n);
  const { network, payments } = market;
  const unfinished = await Promise.all(
    payments.unfinished().map(async (payment) => ({ payment, outcome: await payments.check(payment) })),
  );
  const closed = own && (await closedAllowanceError(own));
  // If the account has too little gas for its next order, tell the user how much to send.
  const advised = own === undefined ? 0n : await market.coinFor(ADVISED_ORDERS);
  const isShort = account.coin * BigInt(ADVISED_ORDERS) < 3n * advised;
  const giver = isShort ? await findGiver(senderOf(market), address) : undefined;
  const lastsSeconds = ratePerHour === 0n ? null : secondsOfBalanceLeft(account, ratePerHour);
  return {
    json: {
      ...account,
      ratePerHour,
      lastsSeconds,
      atFormerKeys,
      inAllowances,
      unfinishedPayments: unfinished.map(({ payment: { kind, to, amount }, outcome }) => ({
        kind,
        to,
        amount,
        outcome,
      })),
      token,
      network: network.name,
      chainId: network.deployment.chainId,
    },
    print: (out) => {
      const amount = (value: bigint) => formatAmount(value, token);
      printFields(out, [
        ["account", out.bold(address)],
        ["network", `${network.name} on ${chainOfMarket(network)}`],
        ["balance", `${out.bold(amount(account.free))} free, ${amount(account.prepaid)} prepaid for runs`],
        [
          "lasts",
          lastsSeconds === null
            ? undefined
            : `${formatSeconds(lastsSeconds)} at ${amount(ratePerHour)} an hour`,
        ],
        ["wallet", `${amount(account.tokens)} not deposited`],
        ["old keys", atFormerKeys > 0n ? amount(atFormerKeys) : undefined],
        ["given", inAllowances > 0n ? `${amount(inAllowances)} left in allowances` : undefined],
        ["gas", `${formatCoin(account.coin, network)} for transactions`],
        ["explorer", explorerUrl(network, "address", address)],
      ]);
      if (own === undefined) return;
      if (unfinished.length > 0 || closed !== undefined) out.line();
      for (const { payment, outcome } of unfinished) out.paragraph(describePayment(payment, outcome, token));
      if (closed !== undefined) return out.paragraph(`${closed.message} ${closed.hint}`);
      if (atFormerKeys > 0n) return out.next("dekuper account key --collect");
      const hasMoney = account.free + account.tokens > 0n;
      if (network.lab !== undefined && (isShort || !hasMoney)) {
        out.line();
        if (!hasMoney) out.paragraph(addFundsHint(network, "AMOUNT", account.coin === 0n));
        if (isShort) out.paragraph(sendCoinWords(advised, address, network));
        return;
      }
      if (giver !== undefined) {
        out.line();
        return out.paragraph(`That is too little gas for a run. ${plainText(ASK_GIVER_FOR_GAS)}`);
      }
      const lacking = [!hasMoney && token.symbol, isShort && `${formatCoinNeeded(advised, network)} for gas`];
      if (isShort || !hasMoney) {
        out.line();
        const what = lacking.filter(Boolean).join(" and ");
        out.line(`To pay for runs, send ${what} to`);
        out.line(`${out.bold(address)} on ${chainName(network)}. Then:`);
      }
      out.next(account.free > 0n ? "dekuper run --help" : "dekuper account deposit all");
    },
  };
};

/** Returns the total price of an account's current leases, in token base units per hour. */
async function currentHourlyCost(market: Market, consumer: Address): Promise<bigint> {
  const running = (await market.runs(consumer)).filter(({ state }) => state === "running");
  return running.reduce((sum, { ratePerHour }) => sum + ratePerHour, 0n);
}

/** Returns how many seconds the free and prepaid balance lasts at the given hourly rate. */
function secondsOfBalanceLeft({ free, prepaid }: AccountInfo, ratePerHour: bigint): number {
  return Number(((free + prepaid) * 3600n) / ratePerHour);
}
