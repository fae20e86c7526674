/** The local market's endorser is its own consumer, so that `dekuper endorsement` and the app change whom it trusts. */
import { createMarket } from "@dekuper/client";
import { type Market, walletClientOf } from "@dekuper/client/internal/market";
import { MAX_ENDORSEMENT_SECONDS } from "@dekuper/client/internal/trust";
import type { Address } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import type { StartedNetwork } from "./state.ts";

export const LOCAL_ENDORSER_NAME = "local market";

/** Returns a client that signs as the market's endorser. */
export function endorserOf({ network, accounts }: StartedNetwork): Market {
  const wallet = walletClientOf(network, privateKeyToAccount(accounts.consumer.privateKey));
  return createMarket({ network, wallet });
}

/** Endorses registered nodes for the longest term, which outlasts any jump of a development chain's clock. */
export async function endorseNodes(record: StartedNetwork, nodes: readonly Address[]): Promise<void> {
  const market = endorserOf(record);
  for (const node of nodes) {
    const { owner } = await market.node(node);
    await market.endorsements.endorseNode(node, { owner, seconds: MAX_ENDORSEMENT_SECONDS });
  }
}
