/** Supplies allowances with gas. Amounts are in wei. */
import { ADVISED_ORDERS } from "@dekuper/protocol";
import { type Hex, zeroAddress } from "viem";
import { failedTo } from "../chain/errors.ts";
import type { Market } from "../chain/market.ts";
import { requireWallet, senderOf, sendTransfer } from "../chain/send.ts";
import type { SpendingKey } from "../model/keys.ts";

/** A key must hold the gas of three orders to send one, so with less than this it could order only once. */
const MIN_ORDERS = 4n;
/** By default, an allowance gets this fraction of its parent's gas. */
const SHARE_DIVISOR = 5n;

const min = (one: bigint, other: bigint): bigint => (one < other ? one : other);
const max = (one: bigint, other: bigint): bigint => (one > other ? one : other);

/**
 * Returns the gas that `give` sends by default. It fills the allowance up to a fifth of the parent's gas, within 4 to 20
 * orders, and never takes more than half. So a parent with the `advised` gas can give three allowances and still close them.
 */
export function defaultGasOf({
  parent,
  held,
  advised,
}: Record<"parent" | "held" | "advised", bigint>): bigint {
  const floor = (advised * MIN_ORDERS) / BigInt(ADVISED_ORDERS);
  const target = min(advised, max(floor, parent / SHARE_DIVISOR));
  return min(max(0n, target - held), parent / 2n);
}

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
