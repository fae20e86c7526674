import { readGiver, senderOf } from "@dekuper/client/internal/account";
import { skipToken, useQuery } from "@tanstack/react-query";
import type { Address } from "viem";
import { useKey } from "../key/key-provider.tsx";
import { useMarket } from "../market/market-provider.tsx";

/** Returns the account that gave the user's key as an allowance, if one did. */
export function useGiver(): Address | undefined {
  const market = useMarket();
  const address = useKey().key?.account.address;
  const { data } = useQuery({
    queryKey: ["giver", address],
    queryFn: address ? async () => (await readGiver(senderOf(market), address))?.giver ?? null : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
  });
  return data ?? undefined;
}
