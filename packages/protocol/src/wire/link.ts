import { type Address, type Hex, recoverTypedDataAddress } from "viem";
import { domainOf, type SigningDomain } from "../chain/typed-data.ts";

/**
 * The message that a consumer's spending key signs to authorise a libp2p key. Each client has its own libp2p
 * key, so the app, the command and a background process can be connected at the same time.
 */
export function linkTypedData(domain: SigningDomain, peerId: string) {
  return {
    domain: domainOf(domain),
    types: { Link: [{ name: "peerId", type: "string" }] },
    primaryType: "Link",
    message: { peerId },
  } as const;
}

/** Returns the consumer that authorised a libp2p key, or undefined if the signature is malformed. */
export async function linkSigner(
  domain: SigningDomain,
  peerId: string,
  signature: Hex,
): Promise<Address | undefined> {
  return recoverTypedDataAddress({ ...linkTypedData(domain, peerId), signature }).catch(() => undefined);
}
