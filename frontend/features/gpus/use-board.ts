import { readMemberNames } from "@dekuper/client/internal/market";
import { type Board, boardOf, readQueues } from "@dekuper/client/internal/offers";
import { skipToken, useQuery } from "@tanstack/react-query";
import type { Address } from "viem";
import { useMarket } from "../market/market-provider.tsx";
import { useConnectionsContext } from "../peers/links-provider.tsx";

const QUEUES_MS = 5_000;
const NAMES_MS = 60_000;

/** Polls the workstations. Undefined while loading, and for a visitor without a key. */
export function useBoard(nodes: readonly Address[] | undefined): Board | undefined {
  const { lab } = useMarket().network;
  const { links, key } = useConnectionsContext();
  const queues = useQuery({
    queryKey: ["queues", key?.account.address, nodes],
    queryFn: key && nodes ? ({ signal }) => readQueues(links, nodes, signal) : skipToken,
    refetchInterval: QUEUES_MS,
  });
  const names = useQuery({
    queryKey: ["members' names", key?.account.address],
    queryFn:
      key && lab
        ? async ({ signal }) => (await readMemberNames(lab, key, { origin: location.origin, signal })) ?? null
        : skipToken,
    refetchInterval: NAMES_MS,
  });
  return queues.data && boardOf(queues.data, names.data ?? undefined);
}
