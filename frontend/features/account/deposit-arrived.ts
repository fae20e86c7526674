import { AS_STEP } from "@dekuper/client/internal/account";
import type { Market } from "@dekuper/client/internal/market";
import { type Address, erc20Abi } from "viem";
import { readText, storeText } from "../storage/kept-text.ts";

/**
 * Deposits the tokens that others have sent to the key's address. Returns true if there were any.
 *
 * The key may also withdraw to its own address, possibly from another program: at its owner's request, or as a step in
 * funding an allowance or a new key. Those tokens must not be deposited again, so this deposits only what arrived while
 * the key's nonce was unchanged.
 */
export function depositIncomingTokens(market: Market, address: Address): Promise<boolean> {
  const { publicClient: client, network } = market;
  const { chainId, token } = network.deployment;
  const slot = `dekuper.undeposited.${chainId}.${token}.${address}`;
  const nonceAt = (blockNumber: bigint) => client.getTransactionCount({ address, blockNumber });
  return navigator.locks.request(slot, async () => {
    const blockNumber = await client.getBlockNumber();
    const [nonce, tokens] = await Promise.all([
      nonceAt(blockNumber),
      client.readContract({
        address: token,
        abi: erc20Abi,
        functionName: "balanceOf",
        args: [address],
        blockNumber,
      }),
    ]);
    const [, seenNonce = "0", seenTokens = "0"] = /^(\d+) (\d+)$/.exec(readText(slot) ?? "") ?? [];
    const left = BigInt(seenTokens);
    const isNew = nonce === Number(seenNonce) && tokens > left;
    const sent = isNew && (await market.deposit(tokens - left, AS_STEP));
    storeText(slot, sent ? `${await nonceAt(sent.block)} ${left}` : `${nonce} ${tokens}`);
    return isNew;
  });
}
