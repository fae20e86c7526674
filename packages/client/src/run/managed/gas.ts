/** How much gas a managed run's allowance gets, and how a stop is paid if it has none left. Amounts are in wei. */
import { isDekuperError, type TaskSpec } from "@dekuper/protocol";
import { sendCoin } from "../../account/move-balance.ts";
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
  /** What the account must hold to launch at all, and to give the full headroom. */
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
export function planGas(orders: number, coinPerOrder: bigint, accountCoin: bigint): GasPlan {
  const least = BigInt(orders) * coinPerOrder;
  const kept = LAUNCH_ORDERS * coinPerOrder;
  const [needs, wants] = [kept + least, kept + FEE_HEADROOM * least];
  if (accountCoin >= wants)
    return { coin: FEE_HEADROOM * least, feeHeadroom: Number(FEE_HEADROOM), needs, wants };
  const half = (accountCoin - kept) / 2n;
  const coin = half > least ? half : least;
  return { coin, feeHeadroom: Number((10n * coin) / least) / 10, needs, wants };
}

/** Like `planGas`, at today's fees. */
export async function readGasPlan(account: Signer, orders: number): Promise<GasPlan> {
  const { market } = account;
  const [cost, { coin }] = await Promise.all([market.coinFor(orders), market.funds(addressOf(account))]);
  return planGas(orders, cost / BigInt(orders), coin);
}

/** Returns a signer whose stops are paid by `sponsor` if its own gas is spent, returned or stolen. */
export function withSponsoredStops<Holder extends Signer>(holder: Holder, sponsor: Signer): Holder {
  if (addressOf(holder) === addressOf(sponsor)) return holder;
  const { market } = holder;
  const stopLeases: Market["stopLeases"] = (...leases) =>
    market.stopLeases(...leases).catch(async (error: unknown) => {
      if (!isDekuperError(error, "INSUFFICIENT_GAS")) throw error;
      const { needs } = error.details;
      const coin = typeof needs === "bigint" ? 2n * needs : await market.coinFor(1);
      await sendCoin(sponsor.market, addressOf(holder), coin);
      return market.stopLeases(...leases);
    });
  return { ...holder, market: { ...market, stopLeases } };
}
