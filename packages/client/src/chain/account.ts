import { demoDollarAbi, type Network, paymentEscrowAbi } from "@dekuper/protocol";
import type { Address, PublicClient } from "viem";
import { failedTo } from "./errors.ts";

export interface TokenInfo {
  readonly address: Address;
  readonly symbol: string;
  /** Always 6. */
  readonly decimals: number;
}

/** An account's balances. `free` and `tokens` are in token base units, `coin` is in wei. */
export interface Funds {
  readonly address: Address;
  /** Balance in the market, which pays for runs and can be withdrawn. */
  readonly free: bigint;
  /** Balance of the chain's coin, for gas. */
  readonly coin: bigint;
  /** Tokens in the wallet. */
  readonly tokens: bigint;
}

export interface AccountInfo extends Funds {
  /** The amount locked for running leases, in token base units. */
  readonly prepaid: bigint;
}

export async function readToken(client: PublicClient, network: Network): Promise<TokenInfo> {
  const contract = { address: network.deployment.token, abi: demoDollarAbi } as const;

  const [symbol, decimals] = await Promise.all([
    client.readContract({ ...contract, functionName: "symbol" }),
    client.readContract({ ...contract, functionName: "decimals" }),
  ]).catch(failedTo("read the payment token", network));
  // The symbol comes from an untrusted contract and is printed to terminals, so strip control characters.
  return { address: network.deployment.token, symbol: symbol.replace(/\p{C}/gu, "").slice(0, 32), decimals };
}

export async function readFunds(client: PublicClient, network: Network, address: Address): Promise<Funds> {
  const escrow = { address: network.deployment.paymentEscrow, abi: paymentEscrowAbi } as const;
  const token = { address: network.deployment.token, abi: demoDollarAbi } as const;
  const ofAccount = { functionName: "balanceOf", args: [address] } as const;

  const [free, tokens, coin] = await Promise.all([
    client.readContract({ ...escrow, ...ofAccount }),
    client.readContract({ ...token, ...ofAccount }),
    client.getBalance({ address }),
  ]).catch(failedTo("read the account", network));
  return { address, free, tokens, coin };
}
