/** Polls the account's runs and allowances. */

import type { RunOverview } from "@dekuper/client";
import { findRunByNameOrId } from "@dekuper/client/internal/runs";
import { skipToken } from "@tanstack/react-query";
import { useMemo } from "react";
import { isHash } from "viem";
import { useKey } from "../key/key-provider.tsx";
import { usePolledQuery } from "../market/market-queries.ts";
import { useSupervision } from "./supervision-provider.tsx";

/** Splits a query's runs into those that remain and the deleted ones. */
function useRemaining<Query extends { readonly data: readonly RunOverview[] | undefined }>(query: Query) {
  const { data: all } = query;
  const split = useMemo(
    () => ({
      data: all?.filter(({ local }) => !local?.isDeleted),
      deleted: all?.filter(({ local }) => local?.isDeleted) ?? [],
    }),
    [all],
  );
  return { ...(query as Omit<Query, "data">), ...split };
}

/** Returns the runs of all the account's keys, newest first, including runs that were never ordered. */
export function useRuns() {
  const dekuper = useSupervision()?.dekuper;
  const { key } = useKey();
  const read = key && dekuper ? () => dekuper.listOwn() : skipToken;
  return useRemaining(usePolledQuery(["runs", key?.account.address], read, 1_500, 8_000));
}

/** Returns all that the account has paid for: also its allowances' runs, which no tab supervises, and the deleted runs. */
export function useBilledRuns(isWanted = true) {
  const dekuper = useSupervision()?.dekuper;
  const { key } = useKey();
  const read = key && dekuper && isWanted ? () => dekuper.listBilled() : skipToken;
  return usePolledQuery(["runs", key?.account.address, "billed"], read, 3_000, 30_000);
}

/** Returns the providers that have not confirmed a deletion, and asks them again from time to time. */
export function usePendingDeletions() {
  const dekuper = useSupervision()?.dekuper;
  const { key } = useKey();
  const read = key && dekuper ? () => dekuper.retryDeletions({ isBackground: true }) : skipToken;
  return usePolledQuery(["deletions", key?.account.address], read, 10_000, 60_000);
}

export function useAllowances() {
  const dekuper = useSupervision()?.dekuper;
  const { key } = useKey();
  const read = key && dekuper ? () => dekuper.allowances.list() : skipToken;
  return usePolledQuery(["allowances", key?.account.address], read, 3_000, 30_000);
}

/**
 * Returns the account's own runs plus those ordered by the holders of its allowances. The second query is skipped if there
 * are no allowances.
 */
export function useListedRuns() {
  const own = useRuns();
  const allowances = useAllowances();
  const hasAllowances = (allowances.data?.length ?? 0) > 0;
  const all = useRemaining(useBilledRuns(hasAllowances));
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
  const deleted = useMemo(
    () => [...own.deleted, ...all.deleted.filter(({ allowance }) => allowance !== undefined)],
    [own.deleted, all.deleted],
  );
  return { ...own, data, deleted, isPending };
}

/** Finds a run by its id or an id prefix. A full id also finds another account's run. `data` is null if nothing matches. */
export function useRun(id: string) {
  const dekuper = useSupervision()?.dekuper;
  const { key } = useKey();
  const list = useListedRuns();
  const own =
    (list.data && findByIdPrefix(list.data, id)) || (list.data && !list.isPending ? null : undefined);
  const isStrange = key === undefined || own === null;
  // With the account's own runs, the search also tells of one that was deleted.
  const read =
    dekuper && isStrange && isHash(id) ? () => dekuper.find(id, { runs: key ? undefined : [] }) : skipToken;
  const other = usePolledQuery(["run", id], read, 1_500, 8_000);
  if (!isStrange) return { ...list, data: own };
  return { ...other, data: isHash(id) ? other.data && { ...other.data, name: "Run" } : null };
}

function findByIdPrefix(runs: readonly RunOverview[], id: string): RunOverview | null {
  try {
    return /^0x[0-9a-f]{8}/i.test(id) ? findRunByNameOrId(runs, id) : null;
  } catch {
    return null; // no run matches, or several do
  }
}
