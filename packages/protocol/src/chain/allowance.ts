/** The messages that AllowanceRegistry accepts, and the rule by which providers admit allowances. See docs/internals/chain.md. */
import { type Address, isAddressEqual, type PublicClient, zeroAddress } from "viem";
import { allowanceRegistryAbi } from "../abi/allowanceRegistry.ts";
import { hasOpenVoucher } from "../older-formats/vouchers.ts";
import type { Deployment } from "./deployment.ts";

/** How many levels below an account are admitted and listed. The managed run of a lab member's CI job is at level three. */
export const MAX_ALLOWANCE_DEPTH = 4;

const types = {
  Open: [
    { name: "parent", type: "address" },
    { name: "position", type: "uint256" },
    { name: "hiddenName", type: "bytes32" },
  ],
  Close: [{ name: "account", type: "address" }],
  FormerKey: [
    { name: "position", type: "uint256" },
    { name: "account", type: "address" },
    { name: "hiddenRoot", type: "bytes32" },
  ],
} as const;

interface AllowanceTypedData {
  readonly domain: { name: string; version: string; chainId: number; verifyingContract: Address };
  readonly types: typeof types;
}

/** Returns the EIP-712 domain and types of a registry. */
export function allowanceTypedData(chainId: number, registry: Address): AllowanceTypedData {
  return { domain: { name: "Dekuper", version: "1", chainId, verifyingContract: registry }, types };
}

/**
 * Tells whether `account` descends from one of `parents` through allowances that are all open. In a market without the
 * registry, only a direct parent counts. Throws viem's errors.
 */
export async function isOpenAllowance(
  client: PublicClient,
  deployment: Pick<Deployment, "taskRegistry" | "token" | "allowanceRegistry">,
  account: Address,
  parents: readonly Address[],
): Promise<boolean> {
  if (deployment.allowanceRegistry === undefined) return hasOpenVoucher(client, deployment, account, parents);
  const registry = { address: deployment.allowanceRegistry, abi: allowanceRegistryAbi } as const;
  let child: Address = account;
  for (let depth = 0; depth < MAX_ALLOWANCE_DEPTH; depth++) {
    const [parent, isClosed] = await client.readContract({
      ...registry,
      functionName: "records",
      args: [child],
    });
    if (isClosed) return false;
    if (parent === zeroAddress) return hasOpenVoucher(client, deployment, child, parents);
    if (parents.some((listed) => isAddressEqual(listed, parent))) return true;
    child = parent;
  }
  return false;
}
