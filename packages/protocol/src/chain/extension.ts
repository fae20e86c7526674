import type { Hex } from "viem";
import { z } from "zod";
import { hex32, unixSeconds } from "../base/codecs.ts";
import { compactSignatureOf } from "./quote.ts";
import { domainOf, type SigningDomain } from "./typed-data.ts";

/** A node's signed agreement to extend its lease. Mirrors TaskRegistry's `Extension` struct. */
export const extensionSchema = z.object({
  /** The lease's new deadline, as Unix time. */
  endsAt: unixSeconds,
  /** Unix time until which the signature is valid. */
  expiry: unixSeconds,
  r: hex32,
  vs: hex32,
});
export type Extension = z.output<typeof extensionSchema>;

/** The content of an extension before it is signed. */
export interface ExtensionTerms extends Pick<Extension, "endsAt" | "expiry"> {
  readonly taskId: Hex;
  /** The index of the lease among the task's leases. */
  readonly index: number;
}

/** Returns the EIP-712 typed data that a node signs to extend a lease. */
export function extensionTypedData(domain: SigningDomain, { index, ...terms }: ExtensionTerms) {
  return {
    domain: domainOf(domain),
    types: {
      Extension: [
        { name: "taskId", type: "bytes32" },
        { name: "index", type: "uint256" },
        { name: "endsAt", type: "uint32" },
        { name: "expiry", type: "uint32" },
      ],
    },
    primaryType: "Extension",
    message: { ...terms, index: BigInt(index) },
  } as const;
}

/** Combines the terms and the node's signature into the form that the contract accepts. */
export function signedExtension({ endsAt, expiry }: ExtensionTerms, signature: Hex): Extension {
  return { endsAt, expiry, ...compactSignatureOf(signature) };
}
