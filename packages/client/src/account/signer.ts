import type { Address } from "viem";
import type { Market } from "../chain/market.ts";
import type { Links } from "../peer/links.ts";
import { type Demand, readCommitments, shortfallOf } from "./balance.ts";
import type { SpendingKey } from "./keys.ts";

/** One key of an account, with the market and the links that act for it. */
export interface Signer {
  readonly key: SpendingKey;
  readonly market: Market;
  readonly links: Links;
}

export const addressOf = ({ key }: Pick<Signer, "key">): Address => key.account.address;

/**
 * Pays into a former key's balance what one more demand needs there, as far as the current key has it, and coin for gas.
 * Safe to repeat: tokens that a failure has left in the current key's wallet go first.
 */
export async function fundFormer(current: Signer, former: Signer, demand: Demand): Promise<void> {
  const { market } = current;
  const to = addressOf(former);
  const [commitments, theirs, own, gas] = await Promise.all([
    readCommitments(market, to),
    market.funds(to),
    market.funds(addressOf(current)),
    market.coinFor(1),
  ]);
  const { missing = 0n } = shortfallOf(commitments, demand) ?? {};
  const amount = missing < own.free + own.tokens ? missing : own.free + own.tokens;
  const coin = theirs.coin < gas && own.coin > 3n * gas ? 2n * gas - theirs.coin : 0n;
  if (amount > own.tokens) await market.withdraw(amount - own.tokens);
  if (amount > 0n || coin > 0n) await market.deposit(amount, { to, coin });
}
