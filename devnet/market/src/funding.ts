import { publicClientOf, walletClientOf } from "@dekuper/client";
import { DekuperError, demoDollarAbi, type Network } from "@dekuper/protocol";
import { type Address, parseEther } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { createNonceManager, jsonRpc } from "viem/nonce";
import type { LocalAccount } from "./state.ts";

/** The money for an account of the local network: coin for gas, and demo dollars in whole units. */
export interface Grant {
  readonly to: Address;
  readonly ether: string;
  readonly dollars: number;
}

/** Sends gas coin and mints demo dollars from the deployer; all at once, awaited together. */
export async function fundAccounts(
  network: Network,
  deployer: LocalAccount,
  grants: readonly Grant[],
): Promise<void> {
  // Not viem's shared nonce manager, which may remember this account from another chain with the same id.
  const nonceManager = createNonceManager({ source: jsonRpc() });
  const account = privateKeyToAccount(deployer.privateKey, { nonceManager });
  const [wallet, client] = [walletClientOf(network, account), publicClientOf(network)];
  const { chain } = wallet;
  const mint = {
    address: network.deployment.token,
    abi: demoDollarAbi,
    functionName: "mint",
    chain,
  } as const;
  const hashes = await Promise.all(
    grants.flatMap(({ to, ether, dollars }) => [
      wallet.sendTransaction({ to, value: parseEther(ether), chain }),
      ...(dollars === 0 ? [] : [wallet.writeContract({ ...mint, args: [to, BigInt(dollars) * 1_000_000n] })]),
    ]),
  );
  const receipts = await Promise.all(hashes.map((hash) => client.waitForTransactionReceipt({ hash })));
  const reverted = receipts.find((receipt) => receipt.status === "reverted");
  if (reverted !== undefined) {
    throw new DekuperError(
      "TRANSACTION_REVERTED",
      `Funding an account failed in ${reverted.transactionHash}.`,
    );
  }
}
