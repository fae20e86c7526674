/** How messages name a market's chain, its coin, and a lack of that. */
import { type Address, formatEther, type Hex } from "viem";
import { DekuperError } from "../base/errors.ts";
import { type Deployment, LOCAL_CHAIN_IDS, type Network } from "./deployment.ts";

/** The part of a network file that names its chain. */
export type NamedChain = Pick<Network, "chain"> & { readonly deployment: Pick<Deployment, "chainId"> };

/** `Sepolia`, or `chain 1337` if the file names none. */
export function chainName({ chain, deployment }: NamedChain): string {
  return chain?.name ?? `chain ${deployment.chainId}`;
}

/** `Sepolia (chain 11155111)`: a file can call its chain anything, so the id belongs wherever people choose a chain. */
export function chainNameAndId(network: NamedChain): string {
  const id = `chain ${network.deployment.chainId}`;
  return network.chain === undefined ? id : `${network.chain.name} (${id})`;
}

/** If the file names no coin, only a development chain's is known: another chain may have a token that is called ETH. */
export function coinSymbol({ chain, deployment }: NamedChain): string {
  return chain?.coin ?? (LOCAL_CHAIN_IDS.has(deployment.chainId) ? "ETH" : "native coin");
}

/** Returns the page of an address or a transaction in the chain's block explorer, if the file names one (EIP-3091). */
export function explorerUrl({ chain }: NamedChain, kind: "address" | "tx", id: Hex): string | undefined {
  return chain?.explorer && `${chain.explorer.replace(/\/+$/, "")}/${kind}/${id}`;
}

/** A balance in wei as `9.9876 ETH`, rounded down. A small one shows its first two digits. */
export function formatCoin(wei: bigint, network: NamedChain): string {
  const step = stepOf(wei) < 10n ** 14n ? stepOf(wei) : 10n ** 14n;
  return `${formatEther((wei / step) * step)} ${coinSymbol(network)}`;
}

/** An amount to send or to hold, in wei, rounded up to two digits. */
export function formatCoinNeeded(wei: bigint, network: NamedChain): string {
  return `${formatEther(roundCoinUp(wei))} ${coinSymbol(network)}`;
}

/** Returns the amount that `formatCoinNeeded` shows, in wei. */
export function roundCoinUp(wei: bigint): bigint {
  const step = stepOf(wei);
  return ((wei + step - 1n) / step) * step;
}

const stepOf = (wei: bigint): bigint => 10n ** BigInt(Math.max(0, String(wei).length - 2));

/** `Send 0.02 ETH to 0x… on Sepolia.` */
export function sendCoinWords(wei: bigint, to: Address, network: NamedChain): string {
  return `Send ${formatCoinNeeded(wei, network)} to ${to} on ${chainName(network)}.`;
}

/** An account's coin, and what it takes to do something. In wei. */
export interface CoinLack {
  readonly account: Address;
  readonly has: bigint;
  readonly needs: bigint;
}

/** Makes `INSUFFICIENT_GAS`. `what` completes "needs 1 ETH to ...". The hint asks for a quarter more, because fees move. */
export function lacksCoin(network: NamedChain, what: string, lack: CoinLack, cause?: unknown): DekuperError {
  const { account, has, needs } = lack;
  const missing = (needs > has ? needs - has : 0n) + needs / 4n;
  return new DekuperError(
    "INSUFFICIENT_GAS",
    `${account} has ${formatCoin(has, network)}, and needs ${formatCoinNeeded(needs, network)} to ${what}.`,
    { details: { account, has, needs }, hint: sendCoinWords(missing, account, network), cause },
  );
}
