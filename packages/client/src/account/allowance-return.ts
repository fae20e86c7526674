import { DekuperError, MIN_SECONDS } from "@dekuper/protocol";
import type { Address } from "viem";
import { readCommitments } from "../chain/balance.ts";
import { addressOf, type Signer } from "../transport/signer.ts";
import { isMarkedClosed, markClosed } from "./allowance-ledgers.ts";
import { type MovedBalance, moveBalance, sendAllCoin } from "./move-balance.ts";

/**
 * Returns the error to show when a key has no money because it is a closed allowance. Returns undefined for any other key,
 * or if the chain cannot be read.
 */
export async function closedAllowanceError({ key, market }: Signer): Promise<DekuperError | undefined> {
  // If the RPC fails, the caller still reports the missing money.
  if (!(await isMarkedClosed(market, key).catch(() => false))) return undefined;
  return new DekuperError("NOT_ALLOWED", "This key is an allowance that has been closed.", {
    details: { account: key.account.address },
    hint: "Whoever gave it can make a new key, with `dekuper allowance give NAME AMOUNT --export FILE`.",
  });
}

/**
 * Closes the holder's allowance and returns its tokens and coin to the parent, without stopping any run. If a run is still
 * being billed, the money it needs and the gas to stop it stay behind, and the parent's `close` collects them later. Safe
 * to repeat after a failure.
 */
export async function returnAllowance(
  holder: Pick<Signer, "key" | "market">,
  parent: Address,
): Promise<MovedBalance> {
  const { key, market } = holder;
  await markClosed(market, key);
  const moved = await moveBalance(market, parent);
  const { leases } = await readCommitments(market, addressOf(holder));
  // A lease that was stopped in its first minute counts as running until that minute ends.
  if (leases.some(({ duration }) => duration > MIN_SECONDS)) return moved;
  return { ...moved, coin: moved.coin + (await sendAllCoin(market, parent)) };
}
