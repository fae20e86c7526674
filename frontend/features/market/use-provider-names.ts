import { formatProviderNames, type RunRef } from "@dekuper/client/internal/runs";
import { useQueries } from "@tanstack/react-query";
import type { Address } from "viem";
import { shortHex } from "../../ui/short-hex.ts";
import { useMarket } from "./market-provider.tsx";

/** Returns each node's offer, or nothing while it loads. It is read only once, so its prices may be stale. */
export function useNodeOffers(nodes: readonly Address[]) {
  const market = useMarket();
  const offers = useQueries({
    queries: nodes.map((node) => ({
      queryKey: ["provider offer", node],
      queryFn: async () => (await market.node(node)).offer ?? null,
      staleTime: Number.POSITIVE_INFINITY,
    })),
  });
  return offers.map(({ data }) => data);
}

/** Returns the name that each node advertises, by address. A shortened address stands in until the name has loaded. */
export function useNodeNames(nodes: readonly Address[]): ReadonlyMap<Address, string> {
  const offers = useNodeOffers(nodes);
  return new Map(nodes.map((node, at) => [node, offers[at]?.name ?? shortHex(node)]));
}

/** Returns the names of a run's providers as one display string. */
export function useProviderNames({ leases }: Pick<RunRef, "leases">): string {
  const names = useNodeNames(leases.map(({ node }) => node));
  return formatProviderNames({ leases: [...names.values()].map((provider) => ({ provider })) });
}
