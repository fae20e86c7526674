"use client";

import { providersOf, type RunRef } from "@dekuper/client";
import { useQuery } from "@tanstack/react-query";
import { shortHex } from "../../ui/short-hex.ts";
import { useMarket } from "../market/market-provider.tsx";

/** Names the providers of a run, as they call themselves. Shows their addresses until the names are read. */
export function useProviderNames({ leases }: Pick<RunRef, "leases">): string {
  const market = useMarket();
  const nodes = leases.map(({ node }) => node);
  const { data = [] } = useQuery({
    queryKey: ["provider names", ...nodes],
    queryFn: () => Promise.all(nodes.map(async (node) => (await market.node(node)).offer?.name)),
    staleTime: Number.POSITIVE_INFINITY,
  });
  return providersOf({ leases: nodes.map((node, at) => ({ provider: data[at] ?? shortHex(node) })) });
}
