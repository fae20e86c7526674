import type { Address } from "viem";
import { neededBy, readCommitments } from "../chain/balance.ts";
import type { Market } from "../chain/market.ts";
import { requireWallet } from "../chain/send.ts";

/** What has moved to another account. `amount` and `kept` in token base units, `coin` in wei. */
export interface MovedBalance {
  readonly amount: bigint;
  readonly coin: bigint;
  /** What stays, so that running tasks reach their time limits. */
  readonly kept: bigint;
}

/**
 * Moves the money of the market's wallet into another account's balance, with its coin for gas. It keeps what its running
 * tasks need, and coin to stop them and to move the rest later. Safe to repeat after a failure.
 */
export async function moveBalance(market: Market, to: Address): Promise<MovedBalance> {
  const { address } = requireWallet(market, "move the balance").account;
  await market.reclaim();
  const { free, leases } = await readCommitments(market, address);
  const needed = neededBy(leases);
  const kept = needed < free ? needed : free;
  if (free > kept) await market.withdraw(free - kept);
  const [funds, reserve] = await Promise.all([market.funds(address), market.coinFor(leases.length + 3)]);
  const moved = { amount: funds.tokens, coin: funds.coin > reserve ? funds.coin - reserve : 0n, kept };
  if (moved.amount === 0n && moved.coin <= reserve) return { amount: 0n, coin: 0n, kept };
  await market.deposit(moved.amount, { to, coin: moved.coin });
  return moved;
}
