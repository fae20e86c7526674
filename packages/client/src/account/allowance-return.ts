import { DekuperError, MIN_SECONDS } from "@dekuper/protocol";
import type { Address } from "viem";
import { readCommitments } from "../chain/balance.ts";
import type { Market } from "../chain/market.ts";
import type { SpendingKey } from "../model/keys.ts";
import { addressOf, type Signer } from "../transport/signer.ts";
import { closerOf } from "./allowance-keys.ts";
import { append, lengthOf } from "./allowance-lists.ts";
import { type MovedBalance, moveBalance, sendAllCoin } from "./move-balance.ts";

/** Closes an allowance for ever, unless it is closed. `payer` pays the gas. */
export async function markClosed(payer: Market, allowance: SpendingKey): Promise<void> {
  const closer = closerOf(allowance);
  if ((await lengthOf(payer, closer)) === 0) await append(payer, "close the allowance", closer, 0, 0n);
}

/** Returns what to tell a holder who lacks money because the allowance is closed. Undefined for other keys, and without an answer. */
export async function closedProblem({ key, market }: Signer): Promise<DekuperError | undefined> {
  if ((await lengthOf(market, closerOf(key)).catch(() => 0)) === 0) return undefined;
  return new DekuperError("NOT_ALLOWED", "This key is an allowance that has been closed.", {
    details: { account: key.account.address },
    hint: "Whoever gave it can make a new key, with `dekuper allowance give NAME AMOUNT --export FILE`.",
  });
}

/**
 * Closes the holder's allowance, and moves its money and its coin to the parent. It stops no run. While one is paid, what
 * it needs stays, and coin to stop it; the parent's `close` fetches that later. Safe to repeat after a failure.
 */
export async function returnAllowance(
  holder: Pick<Signer, "key" | "market">,
  parent: Address,
): Promise<MovedBalance> {
  const { key, market } = holder;
  await markClosed(market, key);
  const moved = await moveBalance(market, parent);
  const { leases } = await readCommitments(market, addressOf(holder));
  // A lease that was stopped in its first minute runs until that is over.
  if (leases.some(({ duration }) => duration > MIN_SECONDS)) return moved;
  return { ...moved, coin: moved.coin + (await sendAllCoin(market, parent)) };
}
