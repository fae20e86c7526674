/** How much gas a managed run's allowance gets, and how a stop is paid if it has none left. Amounts are in wei. */
import { isDekuperError, type TaskSpec } from "@dekuper/protocol";
import { prepareKey } from "../../account/allowance-gas.ts";
import type { Market } from "../../chain/market.ts";
import { addressOf, type Signer } from "../../transport/signer.ts";

/** Nobody tops up an unattended run, so its gas must outlast a rise of the fee by this factor. */
export const FEE_HEADROOM = 10n;
/** A run is expected to change each of its providers once in this time. */
const SECONDS_PER_REPLACEMENT = 86_400;
/** A key must hold the gas of three orders to send one. What remains of that pays for the refund. */
const RESERVE_ORDERS = 3;
/** The account keeps this for creating and funding the allowance, and for ordering and stopping the controller. */
const LAUNCH_ORDERS = 5n;

export interface GasPlan {
  /** What the allowance gets. */
  readonly coin: bigint;
  /** By what factor the fee may rise before that runs short. */
  readonly feeHeadroom: number;
  /** What the account has, what it needs to launch at all, and what the full headroom takes. */
  readonly has: bigint;
  readonly needs: bigint;
  readonly wants: bigint;
}

const replacementsIn = (seconds: number): number => Math.ceil(seconds / SECONDS_PER_REPLACEMENT);

/** Returns the number of orders, each with its stop, that a controller should be able to pay for. */
export const expectedOrders = (
  { providers = 1, duration }: Pick<TaskSpec, "providers" | "duration">,
  trials: number,
): number => trials * providers * (1 + replacementsIn(duration)) + RESERVE_ORDERS;

/** Sizes an allowance's gas. An account that cannot afford the full headroom gives half of what it can spare. */
export function planGas(orders: number, coinPerOrder: bigint, has: bigint): GasPlan {
  const least = BigInt(orders) * coinPerOrder;
  const kept = LAUNCH_ORDERS * coinPerOrder;
  const [needs, wants] = [kept + least, kept + FEE_HEADROOM * least];
  if (has >= wants)
    return { coin: FEE_HEADROOM * least, feeHeadroom: Number(FEE_HEADROOM), has, needs, wants };
  const half = (has - kept) / 2n;
  const coin = half > least ? half : least;
  return { coin, feeHeadroom: Number((10n * coin) / least) / 10, has, needs, wants };
}

/** Like `planGas`, at today's fees. */
export async function readGasPlan(account: Signer, orders: number): Promise<GasPlan> {
  const { market } = account;
  const [cost, { coin }] = await Promise.all([market.coinFor(orders), market.funds(addressOf(account))]);
  return planGas(orders, cost / BigInt(orders), coin);
}

/** Returns the gas to add for the whole days by which a run at this many providers is extended, if the account can spare it. */
export async function readExtensionGas(account: Signer, providers: number, seconds: number): Promise<bigint> {
  const orders = providers * Math.floor(seconds / SECONDS_PER_REPLACEMENT);
  if (orders === 0) return 0n;
  const { coin, has, needs } = await readGasPlan(account, Math.max(RESERVE_ORDERS, orders));
  return has < needs ? 0n : coin;
}

/** Sends a key's transactions, with gas from `sponsor` if its own is spent, returned or stolen. */
export async function sponsored<Result>(
  holder: Signer,
  sponsor: Signer,
  send: () => Promise<Result>,
): Promise<Result> {
  try {
    return await send();
  } catch (error) {
    if (!isDekuperError(error, "INSUFFICIENT_GAS") || addressOf(holder) === addressOf(sponsor)) throw error;
    await prepareKey(sponsor.market, holder.key, await sponsor.market.coinFor(RESERVE_ORDERS));
    return send();
  }
}

export function withSponsoredStops<Holder extends Signer>(holder: Holder, sponsor: Signer): Holder {
  const { market } = holder;
  const stopLeases: Market["stopLeases"] = (...leases) =>
    sponsored(holder, sponsor, () => market.stopLeases(...leases));
  return { ...holder, market: { ...market, stopLeases } };
}
