import { checksummed, type Isolation, isDekuperError, type Network } from "@dekuper/protocol";
import { type Address, getAddress } from "viem";
import type { Market } from "../../chain/market.ts";
import { MAX_SEARCHED_NODES, type MarketNode } from "../../chain/nodes.ts";
import type { TrustSource } from "../../chain/trust-source.ts";
import type { DeclinedOffer } from "../../model/offer.ts";
import type { ProviderChoice } from "../../model/provider-choice.ts";
import {
  describeVerdict,
  judgeNode,
  type TrustPolicy,
  type TrustVerdict,
  trustedNodesOf,
} from "../../model/trust.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import { partition } from "./asking.ts";
import { UNLISTED_NODE_REASON } from "./no-provider.ts";

/** The market methods that a search uses to read nodes. Without `node`, the nodes in `only` are looked up in `nodes()`. */
export type NodeSource = Pick<Market, "nodes"> &
  Partial<Pick<Market, "allNodes" | "node" | "network" | "directory">>;

/** Isolation classes that any node can claim and no client can verify. */
const UNVERIFIABLE_ISOLATION: readonly Isolation[] = ["sandbox", "tee"];

/** A market may have thousands of strangers, so only this many of them get a line of their own. */
const MAX_LISTED_STRANGERS = 8;

interface EligibleNodes {
  readonly nodes: readonly (MarketNode & { readonly trust: TrustVerdict })[];
  readonly declined: readonly DeclinedOffer[];
  /** The further nodes that a run which trusts anyone could use. */
  readonly strangers: readonly MarketNode[];
}

/** Returns the nodes that a task is allowed to use, and the reason why each of the others is excluded. */
export async function eligibleNodes(
  market: NodeSource,
  isolation: Isolation,
  choice: ProviderChoice = {},
  source: Pick<TrustSource, "policy"> = trustOf({ market }),
): Promise<EligibleNodes> {
  const named = namedNodesOf(choice);
  for (const node of choice.never ?? []) checksummed(node, "never");
  const [policy, found] = await Promise.all([source.policy(), readCandidates(market, choice)]);
  const read = named === undefined ? await withTrustedNodes(market, found, policy) : found;
  const declined: DeclinedOffer[] = (named ?? [])
    .filter((address) => !read.some((node) => node.address === address && node.offer && !node.isRetired))
    .map((node) => ({
      node,
      provider: node,
      words: "is no node of this market, or has retired",
      isForNow: false,
    }));
  const nodes: EligibleNodes["nodes"][number][] = [];
  const refused: DeclinedOffer[] = [];
  const strangers: MarketNode[] = [];
  for (const node of read) {
    if (node.offer === undefined || node.isRetired) continue;
    const entry = { node: node.address, provider: node.offer.name, isForNow: false };
    const words = exclusionReason(node, isolation, choice, market.network);
    const trust = judgeNode(policy, node.address, choice);
    if (words !== undefined) declined.push({ ...entry, words });
    else if (trust.isAdmitted) nodes.push({ ...node, trust });
    else {
      refused.push({ ...entry, words: `is ${describeVerdict(trust)}`, distrust: trust.reason });
      if (trust.reason === "stranger") strangers.push(node);
    }
  }
  const [known, unknown] = partition(
    refused,
    ({ distrust }) => distrust === "blocked" || distrust === "lapsed",
  );
  return { nodes, strangers, declined: [...declined, ...known, ...unknown.slice(0, MAX_LISTED_STRANGERS)] };
}

/** Returns the nodes to which a task is limited, if it names any. */
export function namedNodesOf({ only, among }: ProviderChoice = {}): Address[] | undefined {
  const [own, others] = [only, among].map((list) => list?.map((node) => checksummed(node, "only")));
  const named = own?.filter((node) => others?.includes(node) ?? true) ?? others;
  return named && [...new Set(named)];
}

/** Reads the nodes that a task names, or else a sample of the market. */
export async function readCandidates(market: NodeSource, choice?: ProviderChoice): Promise<MarketNode[]> {
  const named = namedNodesOf(choice);
  return named === undefined ? (market.allNodes?.() ?? market.nodes()) : readNodesByAddress(market, named);
}

/** Adds the trusted nodes that a flood of strangers has pushed out of the sample. */
async function withTrustedNodes(
  market: NodeSource,
  sample: readonly MarketNode[],
  policy: TrustPolicy,
): Promise<readonly MarketNode[]> {
  if (sample.length < MAX_SEARCHED_NODES) return sample;
  const sampled = new Set(sample.map(({ address }) => address));
  const missing = trustedNodesOf(policy).filter((node) => !sampled.has(node));
  return [...(await (market.directory?.some?.(missing) ?? readNodesByAddress(market, missing))), ...sample];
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
