import { type MarketNode, readNodeOwners, readNodes } from "@dekuper/client/internal/market";
import { skipToken } from "@tanstack/react-query";
import type { Address } from "viem";
import { useMarket } from "../market/market-provider.tsx";
import { useNodes, usePolledQuery } from "../market/market-queries.ts";

export const OWNED_NODES_KEY = "owned nodes";

export interface OwnedNodes {
  readonly owner: Address | undefined;
  /** The highest earners first, and retired nodes last. Undefined while loading. */
  readonly nodes: readonly MarketNode[] | undefined;
  readonly error: Error | null;
}

/** Finds all nodes of an owner, however long they have been silent. A node's address stands for its owner. */
export function useOwnedNodes(address: Address | undefined): OwnedNodes {
  const market = useMarket();
  const registry = usePolledQuery(
    ["node owners"],
    address ? () => readNodeOwners(market) : skipToken,
    60_000,
    3_600_000,
  );
  // The whole registry is read rarely, so a node that has just started comes from the list of active ones.
  const active = (useNodes().data ?? []).map((node) => [node.address, node.owner] as const);
  const owners = new Map([...(registry.data ?? []), ...active]);
  const owner =
    address && ([...owners.values()].includes(address) ? address : (owners.get(address) ?? address));
  const owned = [...owners.keys()].filter((node) => owners.get(node) === owner);
  const read = owner && registry.data ? () => readNodes(market, owned) : skipToken;
  const { data, error } = usePolledQuery([OWNED_NODES_KEY, owner, owned], read, 3_000, 15_000);
  const nodes = data
    ?.filter((node) => node.owner === owner)
    .sort((one, other) => Number(one.isRetired) - Number(other.isRetired) || Number(other.paid - one.paid));
  return { owner, nodes, error: registry.error ?? error };
}

export const nameOf = ({ offer }: MarketNode): string => offer?.name || "Unnamed node";
