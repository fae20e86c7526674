/** Reads the trust policy for display. The SDK enforces it, and reads it again for each request. */

import {
  type Endorsement,
  type TrustPolicy,
  trustOf,
  trustPolicyOf,
  type UserTrust,
} from "@dekuper/client/internal/trust";
import { isDekuperError } from "@dekuper/protocol";
import { skipToken, useQuery } from "@tanstack/react-query";
import { useMemo, useSyncExternalStore } from "react";
import type { Address } from "viem";
import { useMarket } from "../market/market-provider.tsx";
import { usePolledQuery } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { usePeerConnections } from "../peers/links-provider.tsx";
import { onUserTrustChange, readUserTrust, storedTrustText } from "../storage/user-trust.ts";

export const ENDORSEMENTS_KEY = "endorsements";

interface StoredTrust {
  readonly user?: UserTrust;
  /** The market's and the user's settings, without endorsements. */
  readonly settings?: TrustPolicy;
  /** Set instead of them if the stored policy is unreadable. */
  readonly error?: Error;
}

/** Returns the user's settings, and renders again when any tab changes them. */
export function useUserTrust(): StoredTrust {
  const network = useNetwork();
  const text = useSyncExternalStore(onUserTrustChange, () => storedTrustText(network));
  return useMemo(() => {
    try {
      const user = readUserTrust(network, text);
      return { user, settings: trustPolicyOf(network, user, []) };
    } catch (error) {
      if (!isDekuperError(error)) throw error;
      return { error };
    }
  }, [network, text]);
}

/** Returns the whole policy, or undefined while it is loading or the user's settings are unreadable. */
export function useTrustPolicy(): TrustPolicy | undefined {
  const links = usePeerConnections();
  const { settings } = useUserTrust();
  const read = settings ? () => trustOf({ links }).policy() : skipToken;
  const { data } = usePolledQuery([ENDORSEMENTS_KEY, "policy", settings?.endorsers], read, 5_000, 60_000);
  return settings && data && { ...settings, endorsements: data.endorsements };
}

interface NodeEndorsements {
  /** The entries of the user's endorsers, including those that have ended. */
  readonly followed: readonly Endorsement[];
  readonly others: readonly Endorsement[];
  /** Number of further entries, which were not read. */
  readonly unread: number;
}

/** Reads who vouches for a node. The user's endorsers are looked up directly, so that no flood of entries can hide them. */
export function useNodeEndorsements(node: Address) {
  const { endorsements, network } = useMarket();
  const endorsers = useUserTrust().settings?.endorsers.map(({ address }) => address) ?? [];
  const read = async (): Promise<NodeEndorsements> => {
    const [followed, all] = await Promise.all([
      endorsements.ofNodes([node], endorsers),
      endorsements.about(node),
    ]);
    return {
      followed,
      others: all.endorsements.filter(
        ({ kind, endorser }) => kind === "node" && !endorsers.includes(endorser),
      ),
      unread: all.total - all.endorsements.length,
    };
  };
  // A page may list many nodes, so this is read again only when the polled policy has news about this one.
  const news = useTrustPolicy()?.endorsements?.get(node);
  return useQuery({
    queryKey: [ENDORSEMENTS_KEY, "about", node, endorsers, news],
    queryFn: network.deployment.endorsementRegistry ? read : skipToken,
    placeholderData: (earlier) => earlier,
  });
}
