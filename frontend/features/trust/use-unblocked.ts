import type { MarketNode } from "@dekuper/client/internal/market";
import { useUserTrust } from "./use-trust.ts";

/** Returns a test that fails for the nodes which the user has blocked. Their GPUs and prices are of no use to that user. */
export function useIsUnblocked(): (node: Pick<MarketNode, "address">) => boolean {
  const blocked = useUserTrust().user?.blocked ?? [];
  return ({ address }) => !blocked.includes(address);
}
