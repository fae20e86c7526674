/** Finds the transaction that created a contract. Most RPCs prune old state, and some prune old blocks too. */

import {
  type Address,
  BlockNotFoundError,
  getContractAddress,
  type Hex,
  isAddressEqual,
  type PublicClient,
} from "viem";
import { isRpcRefusal } from "./errors.ts";

/** Returns a contract's creation code, or "absent" if no transaction of the block has created it directly. */
export async function readCreationCode(
  client: PublicClient,
  contract: Address,
  blockNumber: number,
): Promise<Hex | "absent" | "pruned"> {
  const block = await client
    .getBlock({ blockNumber: BigInt(blockNumber), includeTransactions: true })
    .catch(ignorePruned);
  if (block === undefined) return "pruned";
  const creation = block.transactions.find(
    ({ to, from, nonce }) =>
      !to && isAddressEqual(getContractAddress({ from, nonce: BigInt(nonce) }), contract),
  );
  return creation?.input ?? "absent";
}

/** Bisects for the first block from `first` on in which the RPC shows a contract's code. Pruning makes that too late a block. */
export async function findFirstBlockWith(
  client: PublicClient,
  address: Address,
  first: number,
): Promise<number> {
  let [low, high] = [first, Number(await client.getBlockNumber({ cacheTime: 0 }))];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    // RPCs report missing state in many ways, and the caller verifies the block anyway.
    const code = await client.getCode({ address, blockNumber: BigInt(middle) }).catch(() => "unavailable");
    if (code === "unavailable") break;
    if (code === undefined) low = middle + 1;
    else high = middle;
  }
  return high;
}

function ignorePruned(cause: unknown): undefined {
  if (!(isRpcRefusal(cause) || cause instanceof BlockNotFoundError)) throw cause;
}
