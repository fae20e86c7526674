/** What transactions cost, by the chain's own estimates. docs/design/chain.md has the reasons. */
import {
  type Address,
  bytesToHex,
  decodeFunctionResult,
  encodeFunctionData,
  type Hex,
  keccak256,
  type PublicClient,
  parseAbi,
  slice,
} from "viem";
import { nodeRegistryAbi } from "../abi/nodeRegistry.ts";
import type { Deployment } from "./deployment.ts";
import { PREPAID_SECONDS } from "./order.ts";

/** What a chain charges now, in wei. */
export interface Fees {
  /** Base fee and tip, for one gas. */
  readonly price: bigint;
  /** What a rollup takes beside the gas, for publishing one transaction. */
  readonly l1Fee: bigint;
}

export interface GasPrices extends Fees {
  /** The gas of one new slot of storage, with its share of all else that a call does. */
  readonly slotGas: bigint;
}

/**
 * The most that each call does, counted in new slots of storage. No RPC can estimate a call whose lease does not exist yet, and new
 * slots decide its price. test/chain/gas.slow.test.ts holds these against receipts.
 */
const SLOTS = {
  /** With one lease, as the first order of market and consumer. */
  createTask: 10n,
  stop: 2n,
  /** With a permit, and with coin for a new account. */
  deposit: 6n,
  /** With an offer of 1 KiB. */
  register: 40n,
  /** A node's first claim fills the slots that `complete` counts. */
  claim: 3n,
  complete: 6n,
} as const;
export type MarketCall = keyof typeof SLOTS;

/** The registration that the chain estimates: of a key that nobody can have, without an offer. */
const SAMPLE_KEY: Hex = `0x${"01".repeat(64)}`;
const SAMPLE_NODE: Address = slice(keccak256(SAMPLE_KEY), 12);
const SAMPLE_SLOTS = 5n;

/** Every chain of the OP Stack, such as Base, has its `GasPriceOracle` here. Arbitrum's estimates include the L1 fee. */
const L1_FEE_ORACLE: Address = "0x420000000000000000000000000000000000000F";
const l1FeeAbi = parseAbi(["function getL1Fee(bytes data) view returns (uint256)"]);
/** The size of an order with one lease, which is the longest call of a run. */
const CALL_BYTES = 420;

/** Number of short runs for which a node's owner is told to send coin. */
export const ADVISED_RUNS = 100n;
/** Number of orders for which a consumer or an allowance is given coin, or told to get some. */
export const ADVISED_ORDERS = 20;

type Reader = Pick<PublicClient, "call" | "estimateContractGas" | "getGasPrice">;

/** Reads the fees of a transaction with this data, or of any call of a run, in one round trip. Throws viem's errors. */
export async function readFees(client: Reader, data?: Hex): Promise<Fees> {
  // Rollups charge for compressed bytes, and random ones stay as long as they are.
  const args = [data ?? bytesToHex(crypto.getRandomValues(new Uint8Array(CALL_BYTES)))] as const;
  const [price, { data: answer }] = await Promise.all([
    client.getGasPrice(),
    client.call({ to: L1_FEE_ORACLE, data: encodeFunctionData({ abi: l1FeeAbi, args }) }),
  ]);
  return { price, l1Fee: answer === undefined ? 0n : decodeFunctionResult({ abi: l1FeeAbi, data: answer }) };
}

/** Reads what a market's calls cost, in one round trip. It needs no account. Throws viem's errors. */
export async function readGasPrices(
  client: Reader,
  { nodeRegistry }: Pick<Deployment, "nodeRegistry">,
): Promise<GasPrices> {
  const [fees, sample] = await Promise.all([
    readFees(client),
    client.estimateContractGas({
      address: nodeRegistry,
      abi: nodeRegistryAbi,
      functionName: "register",
      args: [SAMPLE_KEY, SAMPLE_NODE, "0x"],
      account: SAMPLE_NODE,
    }),
  ]);
  return { ...fees, slotGas: sample / SAMPLE_SLOTS };
}

/** Returns the most gas that a call takes. */
export function gasOf(call: MarketCall, { slotGas }: GasPrices): bigint {
  return SLOTS[call] * slotGas;
}

/**
 * Returns the gas limit for a call with this estimate. A call may pay or lock nothing in the estimated second, and write several
 * balances in the next. Unused gas costs nothing.
 */
export function gasLimitOf(estimate: bigint): bigint {
  return (estimate * 3n) / 2n + 20_000n;
}

/** Returns what a transaction that uses this much gas costs, in wei. */
export function coinSpentOn(gas: bigint, { price, l1Fee }: Fees): bigint {
  return gas * price + l1Fee;
}

/** Returns what a key must hold to send a call with this estimate, in wei: chains want the whole limit at the highest fee, which is twice today's. */
export function coinToSend(estimate: bigint, fees: Fees): bigint {
  return 2n * coinSpentOn(gasLimitOf(estimate), fees);
}

/** Returns how often a node claims its pay in this time, at most. */
export function claimsIn(seconds: number): bigint {
  return BigInt(Math.floor(Math.max(0, seconds) / (PREPAID_SECONDS / 2)));
}

/** Returns what `ADVISED_RUNS` runs with one claim each cost a node, in wei. That also covers its registration. */
export function coinForNode(prices: GasPrices): bigint {
  const run = coinSpentOn(gasOf("claim", prices), prices) + coinSpentOn(gasOf("complete", prices), prices);
  return ADVISED_RUNS * run;
}
