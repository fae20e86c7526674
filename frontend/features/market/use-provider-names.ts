import { formatProviderNames, type RunRef } from "@dekuper/client/internal";
import { useQueries } from "@tanstack/react-query";
import type { Address } from "viem";
import { shortHex } from "../../ui/short-hex.ts";
import { useMarket } from "./market-provider.tsx";

/** Names providers as they call themselves. Gives their addresses until the names are read. */
export function useNodeNames(nodes: readonly Address[]): ReadonlyMap<Address, string> {
  const market = useMarket();
  const names = useQueries({
    queries: nodes.map((node) => ({
      queryKey: ["provider name", node],
      queryFn: async () => (await market.node(node)).offer?.name ?? null,
      staleTime: Number.POSITIVE_INFINITY,
    })),
  });
  return new Map(nodes.map((node, at) => [node, names[at]?.data ?? shortHex(node)]));
}

/** Names the providers of a run. */
export function useProviderNames({ leases }: Pick<RunRef, "leases">): string {
  const names = useNodeNames(leases.map(({ node }) => node));
  return formatProviderNames({ leases: [...names.values()].map((provider) => ({ provider })) });
}
