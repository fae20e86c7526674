/**
 * Discovers providers in the on-chain node registry. The registry can be too large to read in full, so discovery has two
 * steps: list a short row for every node, then fetch the offers of a sample. The sample holds the highest earners and a
 * random selection of the rest, which gives new providers a chance.
 */

import {
  DekuperError,
  type DirectoryNode,
  decodeNodeOffer,
  isDekuperError,
  type Network,
  type NodeOffer,
  nodeRegistryAbi,
  type PeerDirectory,
} from "@dekuper/protocol";
import { type Address, encodeFunctionData, getAddress, type Hex, type PublicClient } from "viem";
import { endorsementsOf } from "./endorsements.ts";
import { failedTo, isRpcRefusal } from "./errors.ts";
import { LabNodeCache } from "./lab-nodes.ts";
import type { LogStore } from "./log-cache.ts";
import type { ReadEndorsements } from "./trust-source.ts";

/** A node's entry in the registry. */
export interface MarketNode {
  readonly address: Address;
  /** Unix time of its last announcement. */
  readonly seenAt: number;
  /** The node's total earnings, in token base units. */
  readonly paid: bigint;
  /** The node's 64-byte public key. */
  readonly publicKey: Hex;
  readonly owner: Address;
  readonly isRetired: boolean;
  /** Undefined if the node's announcement is not a valid offer. */
  readonly offer?: NodeOffer | undefined;
}

/** Keys and addresses of the nodes that were read so far. */
export interface NodeDirectory extends PeerDirectory {
  /**
   * Looks up a node, and reads the registry again if the cached entry is older than `maxAgeMs`. Returns undefined if the
   * node is unregistered or retired.
   */
  lookUp(node: Address, maxAgeMs?: number): Promise<DirectoryNode | undefined>;
  /** @internal Reads the given nodes in a few requests, skipping addresses that are not registered. */
  some?(nodes: readonly Address[]): Promise<MarketNode[]>;
  /** @internal */
  readonly endorsements?: ReadEndorsements;
  /** @internal Tells whether the lab's founder has ever endorsed a node that was looked up. */
  wasEndorsed?(node: Address): Promise<boolean>;
}

/** The summary of a node that the registry's `list` returns. */
export interface NodeRow {
  /** The node's address, in lower case. */
  readonly node: Address;
  readonly seenAt: number;
  readonly paid: bigint;
}

/** Clients ignore nodes without an announcement for this long, in seconds. Nodes announce themselves daily. */
const MAX_ANNOUNCEMENT_AGE_SECONDS = 2 * 86_400;
/** How many offers to read from the highest earners, and how many from random other nodes, so that new ones get a chance. */
interface SampleSize {
  readonly bestPaid: number;
  readonly others: number;
}
export const DISPLAY_SAMPLE: SampleSize = { bestPaid: 200, others: 20 };
const SEARCH_SAMPLE: SampleSize = { bestPaid: 1_000, others: 4_000 };
export const MAX_SEARCHED_NODES: number = SEARCH_SAMPLE.bestPaid + SEARCH_SAMPLE.others;
/** Number of nodes to read in full per call. With offers of maximum length, such a call uses 36 million gas. */
const DETAILS_PAGE_SIZE = 250;
/** Number of registry rows to request per call. */
const LIST_PAGE_SIZE = 5_000;
const MIN_LIST_PAGE_SIZE = 100;
/** How long a prefetched node list stays valid, in milliseconds. */
const PREFETCH_TTL_MS = 10_000;

/** The registry's rows, and the chain's time. */
type NodeList = readonly [NodeRow[], { readonly timestamp: bigint }];

/** Selects the nodes whose offers should be read, highest earners first. `now` is in Unix seconds. */
export function sampleNodes(
  rows: readonly NodeRow[],
  now: number,
  { bestPaid, others: most } = DISPLAY_SAMPLE,
): NodeRow[] {
  const alive = rows
    .filter(({ seenAt }) => seenAt > now - MAX_ANNOUNCEMENT_AGE_SECONDS)
    .sort((left, right) => compare(right.paid, left.paid) || right.seenAt - left.seenAt);
  const others = alive.slice(bestPaid).map((row) => ({ row, order: Math.random() }));
  others.sort((left, right) => left.order - right.order);
  return [...alive.slice(0, bestPaid), ...others.slice(0, most).map(({ row }) => row)];
}

/** Decodes rows of three ABI words by hand, because viem would spend a second on checksumming 10,000 addresses. */
function decodeRows(data: Hex): NodeRow[] {
  const WORD = 64;
  const wordAt = (index: number) => data.slice(2 + index * WORD, 2 + (index + 1) * WORD);
  const count = data === "0x" ? 0 : Number(`0x${wordAt(1)}`);
  return Array.from({ length: count }, (_, row) => ({
    node: `0x${wordAt(2 + 3 * row).slice(24)}`,
    seenAt: Number(`0x${wordAt(3 + 3 * row)}`),
    paid: BigInt(`0x${wordAt(4 + 3 * row)}`),
  }));
}

const compare = (left: bigint, right: bigint) => (left < right ? -1 : left > right ? 1 : 0);

/** Reads the node registry, and remembers the nodes' addresses. */
export class NodeReader implements NodeDirectory {
  private readonly client: PublicClient;
  private readonly network: Network;
  private readonly read = new Map<
    Address,
    { readonly entry: DirectoryNode | undefined; readonly at: number }
  >();
  private readonly labNodes: LabNodeCache;
  private ahead: { readonly list: Promise<NodeList>; readonly until: number } | undefined;

  constructor(client: PublicClient, network: Network, store?: LogStore) {
    this.client = client;
    this.network = network;
    this.labNodes = new LabNodeCache(store);
  }

  find(node: Address): DirectoryNode | undefined {
    return this.read.get(node)?.entry;
  }

  all(): readonly DirectoryNode[] {
    return [...this.read.values()].flatMap(({ entry }) => entry ?? []);
  }

  async lookUp(node: Address, maxAgeMs = Number.POSITIVE_INFINITY): Promise<DirectoryNode | undefined> {
    const known = this.read.get(node);
    if (known?.entry === undefined || Date.now() - known.at > maxAgeMs)
      await this.details([node]).catch(async (error: unknown) => {
        const entry = isDekuperError(error, "RPC_UNAVAILABLE") ? await this.labNodes.get(node) : undefined;
        if (entry === undefined) throw error;
        this.read.set(node, { entry, at: Date.now() });
      });
    return this.find(node);
  }

  readonly endorsements: ReadEndorsements = async (endorsers, nodes) => {
    const registry = endorsementsOf({ client: this.client, network: this.network, wallet: undefined });
    if (nodes !== undefined) return registry.ofNodes(nodes, endorsers);
    const lists = await Promise.all(endorsers.map((one) => registry.by(one, { count: Infinity })));
    return lists.flatMap(({ endorsements }) => endorsements).filter(({ kind }) => kind === "node");
  };

  async wasEndorsed(node: Address): Promise<boolean> {
    const [{ lab }, entry] = [this.network, this.find(node)];
    if (lab === undefined || entry === undefined) return false;
    const isKnown = (await this.labNodes.get(node)) !== undefined;
    if (!isKnown && (await this.endorsements([lab.founder], [node])).length === 0) return false;
    await this.labNodes.set(entry);
    return true;
  }

  /** Prefetches the node list for the next search. Offers are not read until the search itself. */
  readAhead(): void {
    if (this.network.providers !== undefined) return;
    const list = this.list();
    if (list === this.ahead?.list) return;
    this.ahead = { list, until: Date.now() + PREFETCH_TTL_MS };
    list.catch(() => this.forgetList()); // the search reads it again
  }

  forgetList(): void {
    this.ahead = undefined;
  }

  async registered(): Promise<Address[]> {
    const rows = await this.rows().catch(failedTo("list the nodes", this.network));
    return rows.map(({ node }) => node);
  }

  allNodes(): Promise<MarketNode[]> {
    return this.nodes(SEARCH_SAMPLE);
  }

  /** Returns nodes that have announced themselves lately, the highest earners first. */
  async nodes(sample = DISPLAY_SAMPLE): Promise<MarketNode[]> {
    const { providers } = this.network;
    if (providers !== undefined)
      return (await this.details([...new Set(providers)]))
        .filter(({ isRetired }) => !isRetired)
        .sort((left, right) => compare(right.paid, left.paid));
    const list = this.list();
    this.forgetList();
    const [rows, head] = await list.catch(failedTo("list the nodes", this.network));
    return this.some(sampleNodes(rows, Number(head.timestamp), sample).map(({ node }) => getAddress(node)));
  }

  /** Reads the given nodes, skipping addresses that are not registered. */
  async some(nodes: readonly Address[]): Promise<MarketNode[]> {
    const pages = Array.from({ length: Math.ceil(nodes.length / DETAILS_PAGE_SIZE) }, (_, page) =>
      this.details(nodes.slice(page * DETAILS_PAGE_SIZE, (page + 1) * DETAILS_PAGE_SIZE)),
    );
    return (await Promise.all(pages)).flat();
  }

  /** Throws `NOT_FOUND` if there is no such node. */
  async node(address: Address): Promise<MarketNode> {
    const [node] = await this.details([address]);
    if (node !== undefined) return node;
    throw new DekuperError("NOT_FOUND", `There is no node ${address}.`, { details: { node: address } });
  }

  private list(): Promise<NodeList> {
    if (this.ahead !== undefined && Date.now() < this.ahead.until) return this.ahead.list;
    return Promise.all([this.rows(), this.client.getBlock()]);
  }

  private async rows(): Promise<NodeRow[]> {
    const rows: NodeRow[] = [];
    for (let page = LIST_PAGE_SIZE; ;) {
      try {
        const args = [BigInt(rows.length), BigInt(page)] as const;
        const call = encodeFunctionData({ ...this.registry, functionName: "list", args });
        const { data = "0x" } = await this.client.call({ to: this.registry.address, data: call });
        const found = decodeRows(data);
        rows.push(...found);
        if (found.length < page) return rows;
      } catch (cause) {
        // Some RPCs cap a call's gas too low for a full page, so retry with a smaller one.
        if (page <= MIN_LIST_PAGE_SIZE || !isRpcRefusal(cause)) throw cause;
        page = Math.floor(page / 4);
      }
    }
  }

  private async details(addresses: readonly Address[]): Promise<MarketNode[]> {
    const args = [addresses] as const;
    const found = await this.client
      .readContract({ ...this.registry, functionName: "read", args })
      .catch(failedTo("read the nodes", this.network));
    const at = Date.now();
    return addresses.flatMap((address, index) => {
      const node = found[index];
      if (node === undefined || BigInt(node.owner) === 0n) return [];
      const offer = decodeNodeOffer(node.offer);
      const entry = {
        node: address,
        publicKey: node.publicKey,
        multiaddrs: offer?.addresses ?? [],
        ...(offer?.relays && { relays: offer.relays }),
      };
      this.read.set(address, { entry: node.isRetired ? undefined : entry, at });
      return { ...node, address, offer };
    });
  }

  private get registry() {
    return { address: this.network.deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
  }
}
