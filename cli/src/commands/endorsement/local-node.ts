import { join, resolve, sep } from "node:path";
import { createMarket } from "@dekuper/client";
import { walletClientOf } from "@dekuper/client/internal/market";
import { MAX_ENDORSEMENT_SECONDS } from "@dekuper/client/internal/trust";
import type { Network } from "@dekuper/protocol";
import type { Address } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import type { FoundNetwork } from "../../context/network-file.ts";

/** A daemon that has just started and registered. */
interface StartedNode {
  readonly address: Address;
  readonly network: Network;
  readonly stateDir: string;
}

/** Endorses a node that the user has added to their own local market. An earlier entry stays as it is, even a revoked one. */
export async function endorseLocalNode(
  { network, burnerKey, stateDir }: FoundNetwork,
  node: StartedNode,
): Promise<void> {
  if (
    burnerKey === undefined ||
    network.deployment.deploymentBlockHash !== node.network.deployment.deploymentBlockHash
  )
    return;
  // `dekuper up` decides about the providers that it starts.
  if (resolve(node.stateDir).startsWith(join(stateDir, "providers", sep))) return;
  const endorser = privateKeyToAccount(burnerKey);
  if (!network.endorsers?.some(({ address }) => address === endorser.address)) return;
  const market = createMarket({ network, wallet: walletClientOf(network, endorser) });
  if ((await market.endorsements.ofNodes([node.address], [endorser.address])).length > 0) return;
  const { owner } = await market.node(node.address);
  await market.endorsements.endorseNode(node.address, { owner, seconds: MAX_ENDORSEMENT_SECONDS });
}
