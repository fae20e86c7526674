import { type Isolation, isDekuperError, type Network } from "@dekuper/protocol";
import { checksummed } from "@dekuper/protocol/internal";
import { type Address, getAddress } from "viem";
import type { Market } from "../../chain/market.ts";
import type { MarketNode } from "../../chain/nodes.ts";
import type { DeclinedOffer } from "../../model/offer.ts";
import type { ProviderChoice } from "../../model/provider-choice.ts";
import { UNLISTED_NODE_REASON } from "./no-provider.ts";

/** The market methods that a search uses to read nodes. Without `node`, the nodes in `only` are looked up in `nodes()`. */
export type NodeSource = Pick<Market, "nodes"> & Partial<Pick<Market, "allNodes" | "node" | "network">>;

/** Isolation classes that any node can claim and no client can verify. */
const UNVERIFIABLE_ISOLATION: readonly Isolation[] = ["sandbox", "tee"];

/** Returns the nodes that a task is allowed to use, and the reason why each of the others is excluded. */
export async function eligibleNodes(
  market: NodeSource,
  isolation: Isolation,
  choice: ProviderChoice = {},
): Promise<{ readonly nodes: readonly MarketNode[]; readonly declined: readonly DeclinedOffer[] }> {
  const only = choice.only && [...new Set(choice.only.map((node) => checksummed(node, "only")))];
  for (const node of choice.never ?? []) checksummed(node, "never");
  const read =
    only === undefined
      ? await (market.allNodes?.() ?? market.nodes())
      : await readNodesByAddress(market, only);
  const declined: DeclinedOffer[] = [];
  const decline = (node: Address, provider: string, words: string) =>
    declined.push({ node, provider, words, isForNow: false });
  for (const address of only ?? [])
    if (!read.some((node) => node.address === address && node.offer !== undefined && !node.isRetired))
      decline(address, address, "is no node of this market, or has retired");
  const nodes = read.filter((node) => {
    const words = exclusionReason(node, isolation, choice, market.network);
    if (words !== undefined && node.offer !== undefined && !node.isRetired)
      decline(node.address, node.offer.name, words);
    return words === undefined;
  });
  return { nodes, declined };
}

/** Looks nodes up by address, so that they are found even if they are not among the market's top earners. */
async function readNodesByAddress(market: NodeSource, addresses: readonly Address[]): Promise<MarketNode[]> {
  const { node } = market;
  if (node === undefined) return (await market.nodes()).filter(({ address }) => addresses.includes(address));
  const unlessUnknown = (error: unknown) => {
    if (isDekuperError(error, "NOT_FOUND")) return [];
    throw error;
  };
  // The caller reports the addresses that match no node.
  return (await Promise.all(addresses.map((address) => node(address).catch(unlessUnknown)))).flat();
}

function exclusionReason(
  { address, offer }: MarketNode,
  isolation: Isolation,
  { only, never, controllers, region }: ProviderChoice,
  network: Pick<Network, "providers"> | undefined,
): string | undefined {
  const isIn = (nodes: readonly Address[] | undefined) => nodes?.some((node) => getAddress(node) === address);
  if (isIn(network?.providers) === false) return UNLISTED_NODE_REASON;
  if (isIn(never)) return isIn(controllers) ? "was chosen for the controller" : "is excluded by `never`";
  if (region !== undefined && !region.some((wanted) => matchesRegion(offer?.region ?? "", wanted)))
    return `has ${offer?.region ? `the region "${offer.region}"` : "no region"}, not ${region.join(" or ")}`;
  const isListed = only !== undefined || network?.providers !== undefined;
  if (
    UNVERIFIABLE_ISOLATION.includes(isolation) &&
    offer !== undefined &&
    UNVERIFIABLE_ISOLATION.includes(offer.isolation) &&
    !isListed
  )
    return `claims ${offer.isolation} isolation, which nothing can check; name it under \`only\` to believe it`;
  return undefined;
}

function matchesRegion(announced: string, wanted: string): boolean {
  const plain = (text: string) => text.trim().toLowerCase();
  return [announced, ...announced.split(",")].some((part) => plain(part) === plain(wanted));
}
