/** Calculates the gas balance that a node must keep to claim payment for all its leases and complete them. */
import type { Deployment } from "@dekuper/protocol";
import {
  ADVISED_RUNS,
  claimsIn,
  coinForNode,
  coinSpentOn,
  coinToSend,
  type GasPrices,
  gasOf,
  type NamedChain,
  readGasPrices,
  sendCoinWords,
} from "@dekuper/protocol";
import type { Address } from "viem";
import type { ChainReader } from "../../chain/reader.ts";
import { type GasProblem, SUGGESTED_FIXES } from "./health.ts";

export interface GasState {
  /** The node's balance for paying gas, in wei. */
  readonly coin: bigint;
  readonly prices: GasPrices;
  /** The chain's current base fee, in wei per gas. */
  readonly baseFee: bigint;
  readonly maxFeePerGas: bigint;
  /** The remaining duration of each lease that the node has committed to, in seconds. */
  readonly leases: readonly number[];
  /** The gas that the node's earlier calls used, according to their receipts. */
  readonly used?: { readonly claim?: bigint; readonly complete?: bigint };
  /** The estimated gas for registering the node, if that is still to be paid. */
  readonly registration?: bigint | undefined;
}

/** Returns the balance needed to send every lease's final transaction even if fees double, in wei. */
export function weiToCompleteLeases({ prices, leases, used = {} }: GasState): bigint {
  const [most, { complete = 0n }] = [gasOf("complete", prices), used];
  return BigInt(leases.length) * coinToSend(complete > most ? complete : most, prices);
}

/** Returns the balance needed to finish all current leases plus a new one that lasts `seconds`, in wei. */
export function requiredGasReserve(facts: GasState, seconds = 0): bigint {
  const { prices, used, registration } = facts;
  const leases = [...facts.leases, seconds];
  const claims = leases.reduce((sum, left) => sum + claimsIn(left), 0n);
  return (
    weiToCompleteLeases({ ...facts, leases }) +
    claims * coinSpentOn(used?.claim ?? gasOf("claim", prices), prices) +
    (registration === undefined ? 0n : coinToSend(registration, prices))
  );
}

/** Returns the gas problem, if any, that keeps the node from accepting a new lease that lasts `seconds`. */
export function gasProblemOf(facts: GasState, seconds = 0): GasProblem | undefined {
  if (facts.baseFee >= facts.maxFeePerGas) return "gas-too-dear";
  return facts.coin < requiredGasReserve(facts, seconds) ? "no-gas" : undefined;
}

/** Returns advice for the node's owner on how to fix the problem that `gasProblemOf` reports. */
export function gasHintOf(facts: GasState, node: Address, network: NamedChain, seconds = 0): string {
  if (gasProblemOf(facts, seconds) === "gas-too-dear") return SUGGESTED_FIXES["gas-too-dear"];
  const wei = requiredGasReserve(facts, seconds) - facts.coin + coinForNode(facts.prices);
  return `${sendCoinWords(wei, node, network)} That pays for at least ${ADVISED_RUNS} short runs.`;
}

export async function readGasBalanceAndPrices(
  reader: Pick<ChainReader, "read" | "head">,
  deployment: Deployment,
  node: Address,
): Promise<Pick<GasState, "coin" | "prices" | "baseFee">> {
  const [coin, prices] = await reader.read((client) =>
    Promise.all([client.getBalance({ address: node }), readGasPrices(client, deployment)]),
  );
  return { coin, prices, baseFee: reader.head?.baseFee ?? 0n };
}
