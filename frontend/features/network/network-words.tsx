import type { Network } from "@dekuper/protocol";
import { chainNameAndId, explorerUrl } from "@dekuper/protocol/internal";
import type { Address } from "viem";
import { shortHex } from "../../ui/short-hex.ts";
import { useNetwork } from "./network-provider.tsx";

/** Names the chain on which a market's money moves. */
export function describeMissingNetwork(network: Network): string {
  const name = chainNameAndId(network);
  return network.local && network.chain === undefined ? `The local test network (${name})` : name;
}

/** A contract's address, with a link if the chain has an explorer. It has no button that copies it: nobody should send money there. */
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
