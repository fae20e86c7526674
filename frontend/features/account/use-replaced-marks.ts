import { markReplaced, type SpendingKey } from "@dekuper/client/internal/account";
import type { Market } from "@dekuper/client/internal/market";
import { useQuery } from "@tanstack/react-query";
import { useKey } from "../key/key-provider.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useFunds } from "../market/market-queries.ts";

/** Marks a key as replaced. The lock keeps several tabs from paying for the same mark. */
export async function markReplacedOnce(market: Market, key: SpendingKey): Promise<void> {
  await navigator.locks.request(`dekuper.replaced.${key.account.address}`, () => markReplaced(market, key));
}

/** Marks the former keys as replaced as soon as the current key can pay for that, so that no sign-in stops at one of them. */
export function useReplacedKeyMarks(): void {
  const market = useMarket();
  const { former } = useKey();
  const { coin = 0n, tokens = 0n } = useFunds().data ?? {};
  useQuery({
    queryKey: ["replaced keys", ...former.map(({ account }) => account.address)],
    queryFn: async () => {
      for (const key of former) await markReplacedOnce(market, key);
      return true;
    },
    // Tokens that have just arrived are deposited only while the key sends no other transaction.
    enabled: former.length > 0 && coin > 0n && tokens === 0n,
    staleTime: Number.POSITIVE_INFINITY,
  });
}
