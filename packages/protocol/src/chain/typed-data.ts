import type { Address } from "viem";

/** The deployment for which a signature is valid. */
export interface SigningDomain {
  readonly chainId: number;
  readonly taskRegistry: Address;
}

/** EIP-712 domain of everything that consumers and nodes sign. */
export function domainOf({ chainId, taskRegistry }: SigningDomain) {
  return { name: "Dekuper", version: "1", chainId, verifyingContract: taskRegistry } as const;
}
