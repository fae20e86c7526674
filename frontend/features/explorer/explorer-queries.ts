/** React hooks for the explorer. State is polled. Logs are read once the state has arrived, one bounded page at a time. */

import {
  type Activity,
  type MarketFee,
  type Paged,
  type PublicTask,
  readActivity,
  readMarketFee,
  readPublicTasks,
  readTimeline,
  readTrackRecords,
  type TaskStep,
  type TrackRecord,
} from "@dekuper/client/internal/explorer";
import { isDekuperError } from "@dekuper/protocol";
import { keepPreviousData, type UseQueryResult, useInfiniteQuery, useQuery } from "@tanstack/react-query";
import type { Address, Hex } from "viem";
import { useMarket } from "../market/market-provider.tsx";
import { usePolledQuery } from "../market/market-queries.ts";

export interface LogQuery<Value> {
  readonly data: Paged<Value> | undefined;
  readonly error: Error | null;
  readonly isReading: boolean;
  /** True while `data` still belongs to the previous arguments. */
  readonly isOutdated: boolean;
  readMore(): void;
  retry(): void;
}

type ReadPage<Value> = (signal: AbortSignal) => Promise<Paged<Value>>;

function useLogQuery<Value>(
  queryKey: unknown[],
  readFirst: ReadPage<Value>,
  { isPolled = false, keepsPrevious = false } = {},
): LogQuery<Value> {
  const staleTime = useMarket().network.local ? 10_000 : 120_000;
  const query = useInfiniteQuery({
    queryKey,
    queryFn: ({ pageParam, signal }): Promise<Paged<Value>> => pageParam(signal),
    initialPageParam: readFirst,
    getNextPageParam: (page: Paged<Value>): ReadPage<Value> | undefined => page.more,
    staleTime,
    structuralSharing: false,
    refetchOnWindowFocus: false,
    // A period that did not fit into one page is too costly to read again unasked.
    refetchInterval: ({ state }) =>
      isPolled && state.data?.pages[0]?.coverage.extent === "complete" && staleTime,
    ...(keepsPrevious && { placeholderData: keepPreviousData }),
  });
  return {
    data: query.data?.pages.at(-1),
    error: query.error,
    isReading: query.isFetching,
    isOutdated: query.isPlaceholderData,
    readMore: () => void query.fetchNextPage(),
    retry: () => void query.refetch(),
  };
}

/** Reads the recent orders and payments of one node, or of the whole market. */
export function useActivity(node?: Address): LogQuery<Activity> {
  const market = useMarket();
  return useLogQuery(["activity", node], (signal) => readActivity(market, { node, signal }), {
    isPolled: true,
  });
}

/** Reads the track record of each of `nodes`. Components that pass the same list share one scan. */
export function useTrackRecords(nodes: readonly Address[], isPolled = false): LogQuery<TrackRecord[]> {
  const market = useMarket();
  return useLogQuery(["track records", nodes], (signal) => readTrackRecords(market, nodes, signal), {
    isPolled,
  });
}

/** Reads a task's timeline, and again whenever the task's state shows that something has happened. */
export function useTimeline(task: PublicTask): LogQuery<TaskStep[]> {
  const market = useMarket();
  const version = task.leases
    .map((lease) => [lease.state, lease.paid, lease.fundedUntil, lease.extendedSeconds])
    .join();
  return useLogQuery(["timeline", task.taskId, version], (signal) => readTimeline(market, task, signal), {
    keepsPrevious: true,
  });
}

/** Polls tasks until all of them have been ordered and closed. */
export function usePublicTasks(ids: readonly Hex[]): UseQueryResult<PublicTask[]> {
  const market = useMarket();
  const isFinal = (tasks: readonly PublicTask[] = []): boolean =>
    tasks.filter(({ state }) => state === "completed" || state === "left").length === ids.length;
  return useQuery({
    queryKey: ["public tasks", ids],
    queryFn: () => readPublicTasks(market, ids),
    placeholderData: keepPreviousData,
    refetchInterval: ({ state }) => !isFinal(state.data) && (market.network.local ? 3_000 : 15_000),
  });
}

/** Polls a node, even an inactive or retired one. The data is null if there is no such node. */
export function useNode(address: Address) {
  const market = useMarket();
  const read = () =>
    market
      .node(address)
      .catch((error) => (isDekuperError(error, "NOT_FOUND") ? null : Promise.reject(error)));
  return usePolledQuery(["public node", address], read, 3_000, 15_000);
}

export function useMarketFee(): UseQueryResult<MarketFee> {
  const market = useMarket();
  return useQuery({ queryKey: ["market fee"], queryFn: () => readMarketFee(market), staleTime: 600_000 });
}
