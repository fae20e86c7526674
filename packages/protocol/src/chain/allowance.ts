/**
 * Lets anyone verify that an account is an allowance (a sub-account) of another account, and that it is still open. The
 * market's contracts know nothing about allowances, so both facts are recorded in the token's state. See
 * docs/design/allowances.md.
 */
import {
  type Address,
  type ContractFunctionParameters,
  encodeAbiParameters,
  getAddress,
  keccak256,
  numberToHex,
  type PublicClient,
  slice,
} from "viem";
import { demoDollarAbi } from "../abi/demoDollar.ts";
import type { Deployment } from "./deployment.ts";

/** Calldata per multicall batch, in bytes. A deployless call can return only 24 KiB, which is about 150 numbers. */
const MULTICALL_BATCH_BYTES = 3_600;
const ADDRESS_SPACE_SIZE = 2n ** 160n;

/** Reads many numbers from contracts, about a hundred with each `eth_call`. Throws viem's errors. */
export async function readNumbers(
  client: PublicClient,
  contracts: readonly ContractFunctionParameters[],
  blockNumber?: bigint,
): Promise<bigint[]> {
  if (contracts.length === 0) return [];
  const how = {
    deployless: true,
    allowFailure: false,
    batchSize: MULTICALL_BATCH_BYTES,
    blockNumber,
  } as const;
  return (await client.multicall({ contracts, ...how })) as bigint[];
}

/**
 * Returns the marker address through which a parent account vouches for an allowance. It is a hash, so nobody has its key.
 * The token amount that the parent approves for it encodes the address of the "closer", an account whose first permit
 * closes the allowance permanently.
 */
export function voucherOf({ taskRegistry }: Pick<Deployment, "taskRegistry">, allowance: Address): Address {
  const types = [{ type: "string" }, { type: "address" }, { type: "address" }] as const;
  const hash = keccak256(encodeAbiParameters(types, ["dekuper allowance", taskRegistry, allowance]));
  return getAddress(slice(hash, 12));
}

/** Tells whether `account` is an allowance of one of `parents` and has not been closed. Throws viem's errors. */
export async function isOpenAllowance(
  client: PublicClient,
  deployment: Pick<Deployment, "taskRegistry" | "token">,
  account: Address,
  parents: readonly Address[],
): Promise<boolean> {
  const token = { address: deployment.token, abi: demoDollarAbi } as const;
  const voucher = voucherOf(deployment, account);
  const approvals = await readNumbers(
    client,
    parents.map((parent) => ({ ...token, functionName: "allowance", args: [parent, voucher] })),
  );
  const closers = approvals.filter((value) => value > 0n && value < ADDRESS_SPACE_SIZE);
  const permits = await readNumbers(
    client,
    closers.map((closer) => ({
      ...token,
      functionName: "nonces",
      args: [numberToHex(closer, { size: 20 })],
    })),
  );
  return permits.includes(0n);
}
