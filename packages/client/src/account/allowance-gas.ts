/** Supplies allowances with gas. Amounts are in wei. */
import { ADVISED_ORDERS } from "@dekuper/protocol";
import { type Hex, zeroAddress } from "viem";
import { failedTo } from "../chain/errors.ts";
import type { Market } from "../chain/market.ts";
import { requireWallet, senderOf, sendTransfer } from "../chain/send.ts";
import type { SpendingKey } from "../model/keys.ts";

/** A key must hold the gas of three orders to send one, so with less than this it could order only once. */
const MIN_ORDERS = 4n;
/** An only allowance gets at most this fraction of its parent's gas. Each sibling adds one, so that thirty leave it a ninth. */
const SHARE_DIVISOR = 5n;
/** What the shortest order of a small machine costs, in token base units: a hundredth of a token. */
const CHEAP_ORDER_PRICE = 10_000n;
/** An allowance is low on gas below this fraction of its target. */
const LOW_DIVISOR = 4n;

const min = (one: bigint, other: bigint): bigint => (one < other ? one : other);
const max = (one: bigint, other: bigint): bigint => (one > other ? one : other);

export interface GasFacts {
  /** The gas of the parent, of the allowance, and of `ADVISED_ORDERS` orders. */
  readonly parent: bigint;
  readonly held: bigint;
  readonly advised: bigint;
  /** The allowance's money, in token base units. */
  readonly money: bigint;
  /** How many other allowances the parent supplies. */
  readonly siblings: number;
}

/**
 * Returns the gas that an allowance should hold: enough for all the orders that its money can buy, within its share of the
 * parent's gas. That share is at least 4 orders, so a parent with the `advised` gas can give three allowances and close them.
 */
function targetOf({ parent, advised, money, siblings }: GasFacts): bigint {
  const gasOf = (orders: bigint): bigint => (advised * orders) / BigInt(ADVISED_ORDERS);
  const share = parent / (SHARE_DIVISOR + BigInt(siblings));
  return min(max(advised, gasOf(money / CHEAP_ORDER_PRICE)), max(gasOf(MIN_ORDERS), share));
}

/** Returns the gas that fills an allowance up to its target. It is never more than half of the parent's. */
export const defaultGasOf = (facts: GasFacts): bigint =>
  min(max(0n, targetOf(facts) - facts.held), facts.parent / 2n);

export const isLowOnGas = (facts: GasFacts): boolean =>
  facts.held < max(targetOf(facts) / LOW_DIVISOR, (facts.advised * MIN_ORDERS) / BigInt(ADVISED_ORDERS));

/**
 * Makes a key that somebody else has held usable again, without calling the token. Fills its gas up to `needed` with at
 * most half of the payer's, and removes any code (EIP-7702), which could refuse or divert that gas.
 */
export async function prepareKey(payer: Market, { account }: SpendingKey, needed: bigint): Promise<void> {
  const what = "send gas to the allowance";
  const { publicClient: client, network } = payer;
  const { address } = account;
  const read = async (): Promise<{ value: bigint; code: Hex | undefined; nonce: number }> => {
    const [own, held, code, nonce] = await Promise.all([
      client.getBalance({ address: requireWallet(payer, what).account.address }),
      client.getBalance({ address }),
      client.getCode({ address }),
      client.getTransactionCount({ address }),
    ]).catch(failedTo(what, network));
    return { value: min(max(0n, needed - held), own / 2n), code, nonce };
  };
  const first = await read();
  // An interrupted attempt's gas may still be on its way.
  const { value, code, nonce } =
    first.value > 0n && (await payer.untilPendingMined?.()) ? await read() : first;
  if (value === 0n && code === undefined) return;
  const reset = { address: zeroAddress, chainId: network.deployment.chainId, nonce };
  const authorizationList = code && [await account.signAuthorization(reset)];
  await sendTransfer(senderOf(payer), what, {
    to: address,
    value,
    ...(authorizationList && { authorizationList }),
  });
}
