import { findIn, type RunOverview, readCommitments, type ScanOptions } from "@dekuper/client";
import type { Token } from "@dekuper/protocol";
import { type SkipToken, skipToken, useQuery } from "@tanstack/react-query";
import { useMemo, useState } from "react";
import { type Address, isHash } from "viem";
import { useKey } from "../key/key-provider.tsx";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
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

/** The runs of all the account's keys, newest first. Also those that were never ordered. */
export function useRuns() {
  const dekuper = useSupervision()?.dekuper;
  const { key } = useKey();
  return usePolled(
    ["runs", key?.account.address],
    key && dekuper ? () => dekuper.account.list() : skipToken,
    1_500,
    8_000,
  );
}

/** `useRuns` with the runs of the account's allowances. No tab supervises those. */
export function useRunsWithAllowances(isWanted = true) {
  const dekuper = useSupervision()?.dekuper;
  const { key } = useKey();
  const read = key && dekuper && isWanted ? () => dekuper.list() : skipToken;
  return usePolled(["runs", key?.account.address, "with allowances"], read, 3_000, 30_000);
}

export function useAllowances() {
  const dekuper = useSupervision()?.dekuper;
  const { key } = useKey();
  const read = key && dekuper ? () => dekuper.allowances.list() : skipToken;
  return usePolled(["allowances", key?.account.address], read, 3_000, 30_000);
}

/** `useRuns`, and those that the holders of the account's allowances have ordered. Without allowances, it lists only once. */
export function useListedRuns() {
  const own = useRuns();
  const allowances = useAllowances();
  const hasAllowances = (allowances.data?.length ?? 0) > 0;
  const all = useRunsWithAllowances(hasAllowances);
  // Allowances that cannot be read do not hide the account's own runs.
  const isPending = [allowances, ...(hasAllowances ? [all] : [])].some(({ data, error }) => !data && !error);
  const data = useMemo(() => {
    const others = all.data?.filter(({ allowance }) => allowance !== undefined) ?? [];
    if (own.data === undefined || others.length === 0) return own.data;
    const ids = new Set(own.data.map(({ id }) => id));
    return [...own.data, ...others.filter(({ id }) => !ids.has(id))].sort(
      (one, other) => other.startedAt - one.startedAt,
    );
  }, [own.data, all.data]);
  return { ...own, data, isPending };
}

/** Finds a run by its id, or by the beginning of that. A whole id finds a stranger's run too. Null: there is none. */
export function useRun(id: string) {
  const dekuper = useSupervision()?.dekuper;
  const { key } = useKey();
  const list = useListedRuns();
  const own = (list.data && found(list.data, id)) || (list.data && !list.isPending ? null : undefined);
  const isStrange = key === undefined || own === null;
  const read = dekuper && isStrange && isHash(id) ? () => dekuper.find(id, { runs: [] }) : skipToken;
  const other = usePolled(["run", id], read, 1_500, 8_000);
  if (!isStrange) return { ...list, data: own };
  return { ...other, data: isHash(id) ? other.data && { ...other.data, name: "Run" } : null };
}

function found(runs: readonly RunOverview[], id: string): RunOverview | null {
  try {
    return /^0x[0-9a-f]{8}/i.test(id) ? findIn(runs, id) : null;
  } catch {
    return null; // none fits, or several do
  }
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
