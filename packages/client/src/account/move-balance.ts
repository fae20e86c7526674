import { gasLimitOf, isDekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import { readCommitments, unfundedCostOf } from "../chain/balance.ts";
import { chainError } from "../chain/errors.ts";
import type { Market } from "../chain/market.ts";
import { chainOf } from "../chain/network-client.ts";
import { AS_STEP } from "../chain/payments.ts";
import { requireWallet, senderOf, sendThroughWallet, sendTransfer } from "../chain/send.ts";

/** The result of moving a balance to another account. `amount` and `kept` are in token base units, `coin` is in wei. */
export interface MovedBalance {
  readonly amount: bigint;
  readonly coin: bigint;
  /** The amount left behind so that running tasks can reach their time limits. */
  readonly kept: bigint;
}

/**
 * Moves the tokens and coin of `market.wallet` into another account. Leaves behind what its running tasks need, and enough
 * gas to stop them and to move the rest later. Safe to repeat after a failure.
 */
export async function moveBalance(market: Market, to: Address): Promise<MovedBalance> {
  const { address } = requireWallet(market, "move the balance").account;
  await market.untilPendingMined?.();
  await market.reclaim();
  const { free, leases } = await readCommitments(market, address);
  const needed = unfundedCostOf(leases);
  const kept = needed < free ? needed : free;
  if (free > kept) await market.withdraw(free - kept, address, AS_STEP);
  const [funds, reserve] = await Promise.all([market.funds(address), market.coinFor(leases.length + 3)]);
  const moved = { amount: funds.tokens, coin: funds.coin > reserve ? funds.coin - reserve : 0n, kept };
  if (moved.amount === 0n && moved.coin <= reserve) return { amount: 0n, coin: 0n, kept };
  await market.deposit(moved.amount, { ...AS_STEP, to, coin: moved.coin });
  return moved;
}

/** Sends all of the wallet's coin, less the transfer's own fee. Returns the amount sent, in wei. */
export async function sendAllCoin(market: Market, to: Address): Promise<bigint> {
  const what = "return the coin";
  const { publicClient: client, network } = market;
  const wallet = requireWallet(market, what);
  const { address } = wallet.account;
  const failed = (cause: unknown) => Promise.reject(chainError(cause, what, network));
  const [coin, price] = await Promise.all([client.getBalance({ address }), client.getGasPrice()]).catch(
    failed,
  );
  if (coin === 0n) return 0n;
  // Under Amsterdam's rules, a transfer with a value costs more than one without.
  const gas = gasLimitOf(await client.estimateGas({ account: address, to, value: 1n }).catch(failed));
  // Rollups charge a data fee on top of the gas price, so double the reserve until the transfer succeeds.
  for (let fee = 2n * gas * price + 1n; 2n * fee < coin; fee *= 2n) {
    try {
      const transfer = { to, value: coin - fee, gas };
      if (wallet.account.type === "local") await sendTransfer(senderOf(market), what, transfer);
      else
        await sendThroughWallet(senderOf(market), { what, to }, () =>
          wallet.sendTransaction({ ...transfer, chain: chainOf(network) }),
        );
      return coin - fee;
    } catch (cause) {
      if (!isDekuperError(chainError(cause, what, network), "INSUFFICIENT_GAS")) return failed(cause);
    }
  }
  return 0n;
}
