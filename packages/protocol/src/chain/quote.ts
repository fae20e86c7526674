import {
  type Address,
  compactSignatureToSignature,
  type Hex,
  hashTypedData,
  parseSignature,
  recoverAddress,
  serializeSignature,
  signatureToCompactSignature,
} from "viem";
import { z } from "zod";
import { hex32, uint, unixSeconds } from "../base/codecs.ts";
import { domainOf, type SigningDomain } from "./typed-data.ts";

/** How long a quote is valid, in seconds. */
export const QUOTE_SECONDS = 60;

/** A node's signed price for one lease of one order. Mirrors TaskRegistry's `Quote` struct. */
export const quoteSchema = z.object({
  /** Price of the whole lease, in token base units per hour. */
  ratePerHour: uint(96),
  /** Unix time until which the quote is valid. */
  expiry: unixSeconds,
  /**
   * The upper 192 bits select one of the node's nonce counters ("slots"), and the lower 64 bits are that counter's next
   * value.
   */
  nonce: uint(256),
  r: hex32,
  vs: hex32,
});
export type Quote = z.output<typeof quoteSchema>;

/** The content of a quote before it is signed. */
export interface QuoteTerms extends Pick<Quote, "ratePerHour" | "expiry" | "nonce"> {
  readonly taskId: Hex;
  /** The index of the lease among the task's leases. */
  readonly index: number;
}

/** Returns the EIP-712 typed data that a node signs to issue a quote. */
export function quoteTypedData(domain: SigningDomain, { index, ...terms }: QuoteTerms) {
  return {
    domain: domainOf(domain),
    types: {
      Quote: [
        { name: "taskId", type: "bytes32" },
        { name: "index", type: "uint256" },
        { name: "ratePerHour", type: "uint96" },
        { name: "expiry", type: "uint32" },
        { name: "nonce", type: "uint256" },
      ],
    },
    primaryType: "Quote",
    message: { ...terms, index: BigInt(index) },
  } as const;
}

/** Combines the terms and the node's signature into the form that the contract accepts. */
export function signedQuote({ ratePerHour, expiry, nonce }: QuoteTerms, signature: Hex): Quote {
  return { ratePerHour, expiry, nonce, ...compactSignatureOf(signature) };
}

/** Converts a signature to the form that the contracts take (ERC-2098). */
export function compactSignatureOf(signature: Hex): Pick<Quote, "r" | "vs"> {
  const { r, yParityAndS } = signatureToCompactSignature(parseSignature(signature));
  return { r, vs: yParityAndS };
}

/** Returns the node that signed a quote for this lease, or undefined if the signature is malformed. */
export async function quoteSigner(
  domain: SigningDomain,
  { taskId, index }: Pick<QuoteTerms, "taskId" | "index">,
  { r, vs, ...terms }: Quote,
): Promise<Address | undefined> {
  try {
    const signature = serializeSignature(compactSignatureToSignature({ r, yParityAndS: vs }));
    const hash = hashTypedData(quoteTypedData(domain, { ...terms, taskId, index }));
    return await recoverAddress({ hash, signature });
  } catch {
    return undefined;
  }
}
