/**
 * Judges whether a key's gas pays for a submission, before its runs are stored. A run that waits orders long after its
 * command has returned, when nobody would see the refusal.
 *
 * Jobs that follow each other on one machine share its order, so only the orders that are certain can refuse a
 * submission. If the others may outrun the gas, the plan says so. Those runs then wait for more, and lose nothing.
 */
import { ADVISED_ORDERS, type Message, msg, sendCoinWords, taskWarning } from "@dekuper/protocol";
import { isLowOnGas } from "../account/allowance-gas.ts";
import { ASK_GIVER_FOR_GAS, countGivenBy, findGiver, gasShortageError } from "../chain/giver.ts";
import type { Market } from "../chain/market.ts";
import { requireWallet, senderOf } from "../chain/send.ts";
import { formatCount } from "../task/trials.ts";
import { addressOf } from "../transport/signer.ts";
import type { Account } from "./account.ts";
import { isTiedToLease } from "./machines/fit.ts";
import type { ProposedRun, ProposedRuns } from "./proposed-runs.ts";

/** A key must hold the gas of three orders to send one: see `Market.coinFor`. */
const RESERVE_ORDERS = 2;

/** An account's gas, and that of `ADVISED_ORDERS` orders, in wei. */
interface Gas {
  readonly held: bigint;
  readonly advised: bigint;
}

/** Returns how many orders the runs place, if as many of them share a machine as can, and if none does. */
function countOrders(members: readonly ProposedRun[], trials: number): Record<"fewest" | "most", number> {
  const required = members.filter(({ entry }) => entry.submission.replica?.isRequired !== false);
  const alone = required.filter(
    ({ entry, task, resumes }) => entry.submission.replica || resumes || isTiedToLease(task.spec),
  );
  return {
    fewest: alone.length + Number(alone.length < required.length),
    most: Math.max(members.length, trials),
  };
}

/** Reads the gas while `proposing` asks the providers, and adds a shortage to its proposal, as a problem or a warning. */
export async function withGasChecked(
  account: Account,
  proposing: ProposedRuns | Promise<ProposedRuns>,
): Promise<ProposedRuns> {
  const [current] = account.signers;
  const { market } = current;
  const address = addressOf(current);
  const [proposed, own, advised] = await Promise.all([
    proposing,
    market.funds(address),
    market.coinFor(ADVISED_ORDERS),
  ]);
  const { proposal, members } = proposed;
  const { access } = members[0] as ProposedRun;
  // A managed run's proposal has its own plan for gas, and a kept machine that lasts long enough needs none.
  if (proposal.problem || proposal.controller || proposal.warm?.seconds === 0) return proposed;
  // The current key covers a former key's shortfall.
  const held = own.coin + (addressOf(access) === address ? 0n : (await market.funds(addressOf(access))).coin);

  const perOrder = advised / BigInt(ADVISED_ORDERS);
  const { fewest, most } = countOrders(members, proposal.trials);
  // A lab refills its keys as they spend.
  const certain = market.network.lab ? 1 : fewest;
  const needs = perOrder * BigInt(proposal.warm ? 1 : Math.max(certain, proposal.hires, 1 + RESERVE_ORDERS));
  if (held < needs) {
    const what = proposal.warm
      ? "extend the kept machine"
      : `order ${certain > 1 ? `${formatCount(certain)} runs and stop them` : "a run and stop it"}`;
    const problem = await gasShortageError(senderOf(market), what, { account: address, has: held, needs });
    return { members, proposal: { ...proposal, problem } };
  }

  if (market.network.lab || proposal.warm || perOrder === 0n) return proposed;
  const warning = await describeLowGas(market, { held, advised }, most, proposal.account.free);
  if (warning === undefined) return proposed;
  const warnings = [...(proposal.task.warnings ?? []), taskWarning("low-gas", warning)];
  return { members, proposal: { ...proposal, task: { ...proposal.task, warnings } } };
}

/** Says so if the gas may not last for `orders`, or if an allowance's giver should refill it. `money` is its balance. */
async function describeLowGas(
  market: Market,
  gas: Gas,
  orders: number,
  money: bigint,
): Promise<Message | undefined> {
  const { held, advised } = gas;
  const perOrder = advised / BigInt(ADVISED_ORDERS);
  const affordable = Number(held / perOrder) - RESERVE_ORDERS;
  const isShort = affordable < orders;
  const chain = senderOf(market);
  const { address } = requireWallet(market, "order a run").account;
  const giver = await findGiver(chain, address);
  if (!isShort) {
    if (giver === undefined) return undefined;
    const [{ coin: parent }, given] = await Promise.all([market.funds(giver), countGivenBy(chain, giver)]);
    if (!isLowOnGas({ ...gas, parent, money, siblings: given - 1 })) return undefined;
  }
  const advice = giver
    ? ASK_GIVER_FOR_GAS
    : sendCoinWords(BigInt(orders - affordable) * perOrder, address, market.network);
  const risk = isShort ? ` If the ${formatCount(orders)} runs need more, the rest will wait for gas.` : "";
  return msg`Your gas pays for about ${formatCount(affordable)} more order${affordable === 1 ? "" : "s"}.${risk} ${advice}`;
}
