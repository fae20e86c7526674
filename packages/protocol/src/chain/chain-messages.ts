/** Formats chain names, native coin amounts and insufficient-gas errors for user-facing messages. */
import { type Address, formatEther, type Hex, isAddressEqual } from "viem";
import { DekuperError } from "../base/errors.ts";
import { type Deployment, LOCAL_CHAIN_IDS, type Network } from "./deployment.ts";

/** The part of a network file that names its chain. */
export type NamedChain = Pick<Network, "chain" | "lab"> & {
  readonly deployment: Pick<Deployment, "chainId">;
};

/** Returns the chain's name, such as `Sepolia`, or `chain 1337` if the network file gives no name. */
export function chainName({ chain, deployment }: NamedChain): string {
  return chain?.name ?? `chain ${deployment.chainId}`;
}

/**
 * Returns a label such as `Sepolia (chain 11155111)`. A network file can claim any name, so use this wherever users choose
 * a chain.
 */
export function chainNameAndId(network: NamedChain): string {
  const id = `chain ${network.deployment.chainId}`;
  return network.chain === undefined ? id : `${network.chain.name} (${id})`;
}

/** Names a market's chain without repeating the market's name, which a lab's own chain shares. */
export const chainOfMarket = (network: NamedChain & Pick<Network, "name">): string =>
  network.lab && network.chain?.name === network.name
    ? `chain ${network.deployment.chainId}`
    : chainNameAndId(network);

/**
 * Returns the native coin's symbol. It defaults to ETH only on development chains, because on others ETH may be an
 * ordinary token.
 */
export function coinSymbol({ chain, deployment }: NamedChain): string {
  return chain?.coin ?? (LOCAL_CHAIN_IDS.has(deployment.chainId) ? "ETH" : "native coin");
}

/** Returns the block explorer URL (EIP-3091) of an address or a transaction, if the network file names an explorer. */
export function explorerUrl({ chain }: NamedChain, kind: "address" | "tx", id: Hex): string | undefined {
  return chain?.explorer && `${chain.explorer.replace(/\/+$/, "")}/${kind}/${id}`;
}

/** Formats a balance in wei as `9.9876 ETH`, rounded down. Small balances show two significant digits. */
export function formatCoin(wei: bigint, network: NamedChain): string {
  const step = roundingStepOf(wei) < 10n ** 14n ? roundingStepOf(wei) : 10n ** 14n;
  return `${formatEther((wei / step) * step)} ${coinSymbol(network)}`;
}

/** Formats an amount in wei that the user must send or hold, rounded up to two significant digits. */
export function formatCoinNeeded(wei: bigint, network: NamedChain): string {
  return `${formatEther(roundCoinUp(wei))} ${coinSymbol(network)}`;
}

/** Returns the amount that `formatCoinNeeded` shows, in wei. */
export function roundCoinUp(wei: bigint): bigint {
  const step = roundingStepOf(wei);
  return ((wei + step - 1n) / step) * step;
}

const roundingStepOf = (wei: bigint): bigint => 10n ** BigInt(Math.max(0, String(wei).length - 2));

/** Returns a hint such as `Send 0.02 ETH to 0x… on Sepolia.` In a lab, gas comes from the founder. */
export function sendCoinWords(wei: bigint, to: Address, network: NamedChain): string {
  if (network.lab === undefined || isAddressEqual(network.lab.founder, to))
    return `Send ${formatCoinNeeded(wei, network)} to ${to} on ${chainName(network)}.`;
  return (
    "The lab refills its members and nodes within a minute, up to a cap for 30 days. If no gas arrives, ask its founder to run " +
    `\`dekuper market issue 0 ${to} --coin ${formatEther(roundCoinUp(wei))}\`.`
  );
}

/** Says how to add `amount`, a number of tokens, to a balance. A lab's members have no tokens to deposit. */
export function addFundsHint({ lab }: Pick<Network, "lab">, amount: string, mayBeNew = false): string {
  if (lab === undefined) return `\`dekuper account deposit ${amount}\` adds what is missing.`;
  const hint = `Ask the lab's founder for credits: \`dekuper market issue ${amount} NAME\` adds them.`;
  return mayBeNew
    ? `${hint} If you are the founder, invite yourself and join: \`dekuper market invite --name NAME --credits 100\`.`
    : hint;
}

/** Says how a lab's founder lets tasks use images from a registry. */
export const allowRegistryHint = (host: string): string =>
  `If ${host} is the lab's own registry, ask its founder to run \`dekuper market allow --registry ${host}\`.`;

/** An account's native coin balance and the amount that it needs, both in wei. */
export interface GasShortfall {
  readonly account: Address;
  readonly has: bigint;
  readonly needs: bigint;
}

/**
 * Creates an `INSUFFICIENT_GAS` error. `what` completes "needs 1 ETH to ...". The hint asks for 25% extra, because fees
 * fluctuate.
 */
export function lacksCoin(
  network: NamedChain,
  what: string,
  lack: GasShortfall,
  cause?: unknown,
): DekuperError {
  const { account, has, needs } = lack;
  const missing = (needs > has ? needs - has : 0n) + needs / 4n;
  return new DekuperError(
    "INSUFFICIENT_GAS",
    `${account} has ${formatCoin(has, network)}, and needs ${formatCoinNeeded(needs, network)} to ${what}.`,
    { details: { account, has, needs }, hint: sendCoinWords(missing, account, network), cause },
  );
}
