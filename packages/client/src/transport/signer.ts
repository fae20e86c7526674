import type { Address } from "viem";
import { type FundingNeed, readCommitments, shortfallOf } from "../chain/balance.ts";
import type { Market } from "../chain/market.ts";
import { AS_STEP, type PaymentOptions } from "../chain/payments.ts";
import { requireWallet } from "../chain/send.ts";
import type { SpendingKey } from "../model/keys.ts";
import type { PeerConnections } from "./connections.ts";

/** One of an account's keys, with a market client and peer connections that sign with it. */
export interface Signer {
  readonly key: SpendingKey;
  readonly market: Market;
  readonly links: PeerConnections;
}

export const addressOf = ({ key }: Pick<Signer, "key">): Address => key.account.address;

/** Tops up a former key's balance to cover `demand`, and sends it coin for gas, as far as the current key can afford. */
export async function fundFormerKey(current: Signer, former: Signer, demand: FundingNeed): Promise<void> {
  const { market } = current;
  const to = addressOf(former);
  await market.untilPendingMined?.();
  const [commitments, theirs, own, gas] = await Promise.all([
    readCommitments(market, to),
    market.funds(to),
    market.funds(addressOf(current)),
    market.coinFor(1),
  ]);
  const { missing = 0n } = shortfallOf(commitments, demand) ?? {};
  const amount = missing < own.free + own.tokens ? missing : own.free + own.tokens;
  const coin = theirs.coin < gas && own.coin > 3n * gas ? 2n * gas - theirs.coin : 0n;
  await transferToAccount(market, to, amount, coin);
}

/**
 * Transfers `amount` from the wallet's market balance to another account's, along with `coin` wei for gas. Tokens that a
 * failed transfer left in the wallet are used first. If the wallet holds more than `amount`, they are taken to be the
 * user's own, and only cover what the balance lacks. `payment` applies to the deposit that completes the transfer.
 */
export async function transferToAccount(
  market: Market,
  to: Address,
  amount: bigint,
  coin: bigint,
  payment: PaymentOptions = AS_STEP,
): Promise<void> {
  if (amount === 0n && coin === 0n) return;
  const { address } = requireWallet(market, "pay").account;
  const { free, tokens } = await market.funds(address);
  const wanted = tokens <= amount ? amount - tokens : amount;
  if (wanted > 0n && free > 0n) await market.withdraw(wanted < free ? wanted : free, address, AS_STEP);
  await market.deposit(amount, { ...payment, to, coin });
}
