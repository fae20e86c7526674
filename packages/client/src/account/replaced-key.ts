/**
 * Tells a current key from one that has been replaced, without the wallet's signature for the next key.
 *
 * A balance alone cannot tell: whoever stole the old key could refill it, so that its owner signs in to it and deposits.
 * So a replaced key is marked with one wei at an address that follows from it, and that has no private key. Nobody can
 * remove the mark, and a false one only costs the owner a signature.
 */
import { type Address, concatBytes, getAddress, sha256, slice, stringToBytes } from "viem";
import type { Market } from "../chain/market.ts";
import { AS_STEP } from "../chain/payments.ts";
import type { SpendingKey } from "../model/keys.ts";

/** Earlier releases set no mark. But they left a replaced key only the gas for about three orders. */
const MIN_GAS_ORDERS = 8;

const markAddressOf = (key: SpendingKey): Address =>
  getAddress(slice(sha256(concatBytes([stringToBytes("dekuper replaced key"), key.reveal()])), 0, 20));

const isMarkedReplaced = async (market: Pick<Market, "publicClient">, key: SpendingKey): Promise<boolean> =>
  (await market.publicClient.getBalance({ address: markAddressOf(key) })) > 0n;

/** Marks a key as replaced, unless it already is. The market's wallet pays the gas. */
export async function markReplaced(market: Market, key: SpendingKey): Promise<void> {
  if (!(await isMarkedReplaced(market, key)))
    await market.deposit(0n, { ...AS_STEP, to: markAddressOf(key), coin: 1n });
}

/** Tells whether a key has a balance and gas, and no mark. If not, only the next key's signature can tell. */
export async function isKeyInUse(market: Market, key: SpendingKey): Promise<boolean> {
  const [{ free, coin }, least, isReplaced] = await Promise.all([
    market.funds(key.account.address),
    market.coinFor(MIN_GAS_ORDERS),
    isMarkedReplaced(market, key),
  ]);
  return !isReplaced && free > 0n && coin >= least;
}
