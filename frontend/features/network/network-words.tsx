import type { Network } from "@dekuper/protocol";
import { chainNameAndId, explorerUrl } from "@dekuper/protocol";
import type { Address } from "viem";
import { shortHex } from "../../ui/short-hex.ts";
import { useNetwork } from "./network-provider.tsx";

/** Returns the display name of the chain that the market runs on. */
export function describeMarketChain(network: Network): string {
  const name = chainNameAndId(network);
  return network.local && network.chain === undefined ? `The local test network (${name})` : name;
}

/** Shows a contract's address, linked to a block explorer if any. It has no copy button, as nobody should send money there. */
export function ContractLink({ address }: { address: Address }) {
  const href = explorerUrl(useNetwork(), "address", address);
  const text = <span title={address}>{shortHex(address)}</span>;
  return href === undefined ? (
    text
  ) : (
    <a href={href} target="_blank" rel="noreferrer">
      {text}
    </a>
  );
}
