/** Finds who vouches for nodes, for display. Only the endorsers that the user has chosen count, since a node can endorse itself. */

import type { Market } from "@dekuper/client/internal/market";
import {
  type Endorsement,
  endorserName,
  trustPolicyOf,
  type UserTrust,
} from "@dekuper/client/internal/trust";
import { readUserTrust } from "@dekuper/client/node/internal/access";
import { isDekuperError, type Network } from "@dekuper/protocol";
import { type Address, getAddress } from "viem";
import { runsFolder, stateFolder } from "../../base/folders.ts";
import type { CommandContext } from "../../context/context.ts";

/** A chosen endorser whose endorsement of a node is active. */
export interface ActiveEndorser {
  readonly address: Address;
  readonly name: string;
  readonly expiresAt: number;
}

/** `endorsedBy` is absent if the user has no endorsers, and null if the registry is unreadable. */
export interface Endorsed {
  readonly endorsedBy?: readonly ActiveEndorser[] | null;
}

/** Returns the user's own trust settings for a market. */
export async function userTrustIn(context: CommandContext, network: Network): Promise<UserTrust> {
  // A provider's commands take the network from node.yaml, and may find no network file.
  const found = await context.findNetwork().catch(() => undefined);
  return readUserTrust(runsFolder(found?.stateDir ?? stateFolder(context.env), network));
}

/** Returns the market's endorsers, as the user has changed them with `dekuper trust`. */
export async function chosenEndorsers(context: CommandContext, network: Network): Promise<Address[]> {
  const user = await userTrustIn(context, network);
  return trustPolicyOf(network, user, []).endorsers.map(({ address }) => getAddress(address));
}

/** Returns these endorsers' entries about an address, of either kind and in any status. */
export async function entriesAbout(
  { endorsements }: Market,
  subject: Address,
  endorsers: readonly Address[],
): Promise<Endorsement[]> {
  const reads = [endorsements.ofNodes([subject], endorsers), endorsements.ofAccounts([subject], endorsers)];
  return (await Promise.all(reads)).flat();
}

/** Returns a lookup for these nodes. If the registry is unreadable it warns, so that the rest can still be shown. */
export async function readEndorsed(
  context: CommandContext,
  { network, endorsements }: Market,
  nodes: readonly Address[],
): Promise<(node: Address) => Endorsed> {
  try {
    const endorsers = await chosenEndorsers(context, network);
    if (endorsers.length === 0) return () => ({});
    const active = (await endorsements.ofNodes(nodes, endorsers)).filter(({ status }) => status === "active");
    const byNode = Map.groupBy(active, ({ subject }) => subject);
    return (node) => ({
      endorsedBy: (byNode.get(getAddress(node)) ?? []).map(({ endorser, expiresAt }) => ({
        address: endorser,
        name: endorserName(network, endorser),
        expiresAt,
      })),
    });
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    context.out.warn(`The endorsements cannot be read. ${error.message}`);
    return () => ({ endorsedBy: null });
  }
}
