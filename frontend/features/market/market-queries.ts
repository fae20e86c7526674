import { readCommitments, type ScanOptions } from "@dekuper/client/internal";
import type { Token } from "@dekuper/protocol";
import { type SkipToken, skipToken, useQuery } from "@tanstack/react-query";
import { useState } from "react";
import type { Address } from "viem";
import { useKey } from "../key/key-provider.tsx";
import { useMarket } from "./market-provider.tsx";

/**
 * Reads from the chain every `localMs` on a local network, and every `elsewhereMs` on others. An error stays until a
 * read succeeds, so that the page does not blink.
 */
export function usePolled<T>(
  queryKey: unknown[],
  queryFn: ((context: { readonly signal: AbortSignal }) => Promise<T>) | SkipToken,
  localMs: number,
  elsewhereMs: number,
) {
  const refetchInterval = useMarket().network.local ? localMs : elsewhereMs;
  const { data, error, refetch } = useQuery({ queryKey, queryFn, refetchInterval });
  const [failure, setFailure] = useState<Error | null>(null);
  if (error !== null && error !== failure) setFailure(error);
  if (error === null && data !== undefined && failure !== null) setFailure(null);
  return { data, error: error ?? failure, refetch };
}

/** The payment token; undefined until it is read. It never changes. */
export function useToken(): Token | undefined {
  const market = useMarket();
  return useQuery({
    queryKey: ["token", market.network.deployment.token],
    queryFn: () => market.token(),
    staleTime: Number.POSITIVE_INFINITY,
  }).data;
}

export function useHead() {
  const market = useMarket();
  return usePolled(["head"], () => market.head(), 3_000, 15_000);
}

/** The nodes that may be hired, the highest earners first. */
export function useNodes() {
  const market = useMarket();
  return usePolled(["nodes"], () => market.nodes(), 3_000, 15_000);
}

/** An account's free balance, tokens and coin. Default: the spending key's. */
export function useFunds(of?: Address) {
  const market = useMarket();
  const { key } = useKey();
  const address = of ?? key?.account.address;
  const read = address ? () => market.funds(address) : skipToken;
  return usePolled(["account", address, "funds"], read, 2_000, 8_000);
}

/** `useFunds` with the money that is locked for runs. */
export function useAccountInfo(of?: Address) {
  const market = useMarket();
  const { key } = useKey();
  const address = of ?? key?.account.address;
  return usePolled(["account", address], address ? () => market.account(address) : skipToken, 2_000, 8_000);
}

/** An account's free balance, and its running leases. Default: the spending key's. */
export function useCommitments(of?: Address) {
  const market = useMarket();
  const { key } = useKey();
  const address = of ?? key?.account.address;
  const read = address ? () => readCommitments(market, address) : skipToken;
  return usePolled(["commitments", address], read, 2_000, 12_000);
}

/** What has changed an account's money since a Unix time. Without one, the newest changes, or null if even those take long to read. */
export function useStatement(
  account: Address,
  from: number | undefined,
  onProgress: ScanOptions["onProgress"],
) {
  const market = useMarket();
  const read = async ({ signal }: { readonly signal: AbortSignal }) =>
    from === undefined
      ? ((await market.recentStatement(account)) ?? null)
      : market.statement(account, { from }, { onProgress, signal });
  return usePolled(["statement", account, from], read, 3_000, 60_000);
}
