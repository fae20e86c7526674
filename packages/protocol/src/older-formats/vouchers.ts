/** How release 0.3.0 proves to a provider, through the token's state, that an account is an open allowance of another. */
import {
  type Address,
  encodeAbiParameters,
  getAddress,
  keccak256,
  numberToHex,
  type PublicClient,
  slice,
} from "viem";
import { demoDollarAbi } from "../abi/demoDollar.ts";
import type { Deployment } from "../chain/deployment.ts";
import { readNumbers } from "../chain/read-many.ts";

const ADDRESS_SPACE_SIZE = 2n ** 160n;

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
export async function hasOpenVoucher(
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
