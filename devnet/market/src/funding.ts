import { publicClientOf, walletClientOf } from "@dekuper/client/internal/market";
import { DekuperError, demoDollarAbi, type Network } from "@dekuper/protocol";
import { type Address, type Hex, parseEther } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import type { LocalAccount } from "./state.ts";

const POLL_MS = 25;

/** The money for an account of the local network: coin for gas, and demo dollars in whole units. */
export interface Grant {
  readonly to: Address;
  readonly ether: string;
  readonly dollars: number;
}

/** Sends gas coin and mints demo dollars from the deployer, one transaction after the other. */
export async function fundAccounts(
  network: Network,
  deployer: LocalAccount,
  grants: readonly Grant[],
): Promise<void> {
  const account = privateKeyToAccount(deployer.privateKey);
  const [wallet, client] = [walletClientOf(network, account), publicClientOf(network)];
  const { chain } = wallet;
  const mint = {
    address: network.deployment.token,
    abi: demoDollarAbi,
    functionName: "mint",
    chain,
  } as const;
  const confirm = async (hash: Hex) => {
    const { status } = await client.waitForTransactionReceipt({ hash, pollingInterval: POLL_MS });
    if (status === "reverted")
      throw new DekuperError("TRANSACTION_REVERTED", `Funding an account failed in ${hash}.`);
  };
  for (const { to, ether, dollars } of grants) {
    await confirm(await wallet.sendTransaction({ to, value: parseEther(ether), chain }));
    if (dollars > 0)
      await confirm(await wallet.writeContract({ ...mint, args: [to, BigInt(dollars) * 1_000_000n] }));
  }
}
