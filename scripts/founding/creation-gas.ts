/** The gas of deploying contracts that the RPC cannot estimate: their token does not exist yet, or the RPC caps its estimates. */
import hre from "hardhat";
import { concat, type Hex, numberToHex, type PublicClient, size } from "viem";

/** A transaction that makes contracts. */
export interface Creation {
  /** Without the constructor's arguments. */
  readonly code: Hex;
  /** The bytes of code that each new contract keeps. */
  readonly sizes: readonly number[];
}

/** Bytes of code whose price the RPC estimates. Under Amsterdam's rules they take 6.5 million gas. */
const SAMPLE_BYTES = 4_096;

/** Describes the transaction that deploys the first contract, whose constructor creates the others. They must be compiled. */
export async function creationOf(names: readonly string[]): Promise<Creation> {
  const artifacts = await Promise.all(names.map((name) => hre.artifacts.readArtifact(name)));
  const sizes = artifacts.map(({ deployedBytecode }) => size(deployedBytecode as Hex));
  return { code: artifacts[0]?.bytecode as Hex, sizes };
}

/** Adds up the chain's estimates for the parts of a creation: its data, its accounts and its code. The sum is a little too high. */
export async function estimateInParts(client: PublicClient, { code, sizes }: Creation): Promise<bigint> {
  // PUSH2 bytes, PUSH0, RETURN
  const keeping = (bytes: number) => concat(["0x61", numberToHex(bytes, { size: 2 }), "0x5ff3"]);
  const estimate = async (data: Hex) =>
    BigInt(await client.request({ method: "eth_estimateGas", params: [{ data }] }));
  const [account, sample, data] = await Promise.all([
    estimate(keeping(0)),
    estimate(keeping(SAMPLE_BYTES)),
    estimate(concat(["0x00", code])), // STOP, so that nothing runs
  ]);
  const bytes = BigInt(sizes.reduce((sum, one) => sum + one, 0));
  const parts = data + BigInt(sizes.length) * account + ((sample - account) * bytes) / BigInt(SAMPLE_BYTES);
  // A thirty-second for what the constructors do, and for the gas that each holds back from the next (EIP-150).
  return parts + parts / 32n;
}
