import { bytesToHex } from "viem";
import { rpc } from "../../devnet/market/src/chain.ts";
import { startTestChain } from "../../packages/client/test/chain.ts";

export type LocalMarket = Awaited<ReturnType<typeof startLocalMarket>>;

/**
 * Starts a chain with the market's contracts, which mines each transaction at once, and a block each second.
 * No node is registered.
 */
export async function startLocalMarket({ isReleased = false } = {}) {
  const chain = await startTestChain(undefined, { isReleased });
  /** Makes an account with coin for gas and with tokens, base units. Returns its key. */
  const newAccount = async (tokens = 0n) =>
    bytesToHex((await chain.account({ wallet: Number(tokens) / 1e6 })).key.reveal());
  const network = { ...chain.network, name: "local", burnerKey: await newAccount() };
  // Only blocks move the chain's clock. One that fails is missed.
  const clock = setInterval(() => rpc(chain.rpcUrl, "evm_mine", []).catch(() => undefined), 1_000).unref();
  const stop = async () => {
    clearInterval(clock);
    await chain.stop();
  };
  return { ...chain, network, newAccount, stop };
}
