import { isMarkedClosed } from "@dekuper/client/internal/account";
import { skipToken, useQuery } from "@tanstack/react-query";
import { useKey } from "../key/key-provider.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useCommitments } from "../market/market-queries.ts";

/** Tells whether the user has signed in with the key of an allowance that is closed. Its parent can take any deposit. */
export function useIsClosedAllowance(): boolean {
  const market = useMarket();
  const { key } = useKey();
  // Closing empties the balance, so that is when to ask again.
  const isEmpty = useCommitments().data?.free === 0n;
  const { data } = useQuery({
    queryKey: ["is closed", key?.account.address, isEmpty],
    queryFn: key ? () => isMarkedClosed(market, key) : skipToken,
  });
  return data === true;
}
