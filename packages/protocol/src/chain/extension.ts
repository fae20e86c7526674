import type { Hex } from "viem";
import { z } from "zod";
import { hex32, unixSeconds } from "../base/codecs.ts";
import { compactSignatureOf } from "./quote.ts";
import { domainOf, type SigningDomain } from "./typed-data.ts";

/** A node's signed consent to a later end of its lease: TaskRegistry's `Extension`, field by field. */
export const extensionSchema = z.object({
  /** Unix time at which the lease is to end at the latest. */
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
  /** The lease's position in the task. */
  readonly index: number;
}

/** What a node signs. */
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

/** The extension with its signature. */
export function signedExtension({ endsAt, expiry }: ExtensionTerms, signature: Hex): Extension {
  return { endsAt, expiry, ...compactSignatureOf(signature) };
}
