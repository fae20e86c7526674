import { type Address, getAddress } from "viem";
import type { Market } from "./market.ts";
import { type MarketNode, NodeReader } from "./nodes.ts";

/** Reads the given nodes, also silent and retired ones. */
export function readNodes(
  { publicClient, network }: Market,
  nodes: readonly Address[],
): Promise<MarketNode[]> {
  return new NodeReader(publicClient, network).some(nodes);
}

/** Maps every node that has ever registered to its owner. The registry has no index of owners, so this takes a call per 250 nodes. */
export async function readNodeOwners(market: Market): Promise<ReadonlyMap<Address, Address>> {
  const registered = (await market.registeredNodes?.()) ?? [];
  const nodes = await readNodes(
    market,
    registered.map((node) => getAddress(node)),
  );
  return new Map(nodes.map(({ address, owner }) => [address, owner]));
}
