/**
 * React hooks that read the market's state from the chain. They poll the RPC, more often on a local network, and
 * components that ask for the same data share one cached query.
 */

import { readCommitments } from "@dekuper/client";
import type { ScanOptions } from "@dekuper/client/internal/market";
import type { Token } from "@dekuper/protocol";
import { type SkipToken, skipToken, useQuery } from "@tanstack/react-query";
import { useState } from "react";
import type { Address } from "viem";
import { useKey } from "../key/key-provider.tsx";
import { useMarket } from "./market-provider.tsx";

/**
 * Polls the chain every `localMs` on a local network, and every `elsewhereMs` on other networks. An error is retained
 * until a read succeeds, so that the page does not flicker.
 */
export function usePolledQuery<T>(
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

/** Returns the payment token, or undefined while loading. It never changes, so it is read only once. */
export function usePaymentToken(): Token | undefined {
  const market = useMarket();
  return useQuery({
    queryKey: ["token", market.network.deployment.token],
    queryFn: () => market.token(),
    staleTime: Number.POSITIVE_INFINITY,
  }).data;
}

export function useChainHead() {
  const market = useMarket();
  return usePolledQuery(["head"], () => market.head(), 3_000, 15_000);
}

/** Polls the nodes that can take orders, highest earners first. */
export function useNodes() {
  const market = useMarket();
  return usePolledQuery(["nodes"], () => market.nodes(), 3_000, 15_000);
}

/** Polls an account's free balance, undeposited tokens and gas. Defaults to the spending key's account. */
export function useFunds(of?: Address) {
  const market = useMarket();
  const { key } = useKey();
  const address = of ?? key?.account.address;
  const read = address ? () => market.funds(address) : skipToken;
  return usePolledQuery(["account", address, "funds"], read, 2_000, 8_000);
}

/** Like `useFunds`, but also includes the money that is locked for runs. */
export function useAccountInfo(of?: Address) {
  const market = useMarket();
  const { key } = useKey();
  const address = of ?? key?.account.address;
  return usePolledQuery(
    ["account", address],
    address ? () => market.account(address) : skipToken,
    2_000,
    8_000,
  );
}

/** Polls an account's free balance and running leases. Defaults to the spending key's account. */
export function useCommitments(of?: Address) {
  const market = useMarket();
  const { key } = useKey();
  const address = of ?? key?.account.address;
  const read = address ? () => readCommitments(market, address) : skipToken;
  return usePolledQuery(["commitments", address], read, 2_000, 12_000);
}

/**
 * Polls an account's transactions since `from`, in Unix seconds. Without `from`, the data is the latest transactions, or
 * null if even those would take too long to read.
 */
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
  return usePolledQuery(["statement", account, from], read, 3_000, 60_000);
}
