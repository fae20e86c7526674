import { poll } from "../base/polling.ts";
import type { Market } from "./market.ts";

/** Two of Ethereum's slots. A chain that mines only on demand has no next block, and no reorganisations either. */
const NEXT_BLOCK_TIMEOUT_MS = 24_000;
const POLL_MS = 1_000;

/**
 * Waits until a block has been built on top of the current one. A transaction whose effect is still visible then cannot be
 * undone by the loss of a single block. Returns false at once on a local network, whose chain never drops one.
 */
export async function untilNextBlock(
  market: Pick<Market, "head"> & Partial<Pick<Market, "network">>,
  signal?: AbortSignal,
): Promise<boolean> {
  if (market.network?.local !== false) return false;
  const { number } = await market.head();
  const hasAdvanced = async (): Promise<boolean> => (await market.head()).number > number;
  await poll(hasAdvanced, { everyMs: POLL_MS, forMs: NEXT_BLOCK_TIMEOUT_MS, signal });
  return true;
}
