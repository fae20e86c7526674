/** Chooses between a market's two ledgers of allowances: the registry, and the token's state in markets that began without one. */
import type { Market } from "../chain/market.ts";
import type { SpendingKey } from "../model/keys.ts";
import type { Ledger } from "./allowance-ledger.ts";
import { registryOf } from "./allowance-registry.ts";
import { TokenLedger } from "./older-contracts/token-allowances.ts";

/** Returns the market's ledgers, oldest first. New allowances go into the last. */
export function ledgersOf(market: Market): readonly Ledger[] {
  const registry = registryOf(market);
  return registry === undefined ? [new TokenLedger(market)] : [new TokenLedger(market), registry];
}

/** Tells whether a key is an allowance that has been closed. */
export async function isMarkedClosed(market: Market, key: SpendingKey): Promise<boolean> {
  const [record] = (await registryOf(market)?.recordsOf([key])) ?? [];
  if (record?.hasParent) return record.isClosed;
  return (await new TokenLedger(market).areClosed([key])).includes(true);
}

/** Permanently marks an allowance as closed, unless it already is. `payer` pays the gas. */
export async function markClosed(payer: Market, key: SpendingKey): Promise<void> {
  const registry = registryOf(payer);
  if (registry === undefined) return new TokenLedger(payer).close(key);
  const [record] = await registry.recordsOf([key]);
  if (!record?.isClosed) await registry.close(key);
}
