import {
  type Deployment,
  type DirectoryNode,
  decodeNodeOffer,
  nodeRegistryAbi,
  type PeerDirectory,
} from "@dekuper/protocol";
import { type Address, getAddress, zeroAddress } from "viem";
import type { Clock } from "../base/clock.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type { ChainReader } from "../chain/reader.ts";

/** Number of registry rows to read in one call. Rows beyond `MAX_PAGES` pages are ignored. */
const REGISTRY_PAGE_SIZE = 5_000;
const MAX_PAGES = 20;
/** The directory loads this many of the top-earning nodes, plus a random sample of the others. */
const MAX_TOP_EARNING_NODES = 400;
const RANDOM_NODE_SAMPLE_SIZE = 100;
/** Number of nodes whose details are read in one call. */
const NODE_DETAILS_BATCH_SIZE = 200;
/** Nodes without an announcement for this long are ignored, in seconds. */
const MAX_ANNOUNCEMENT_AGE_SECONDS = 2 * 86_400;
const REFRESH_INTERVAL_MS = 10 * 60_000;
/** Interval between look-ups of unknown addresses, in milliseconds. */
const NODE_LOOKUP_INTERVAL_MS = 10_000;
/** Initial refresh interval while no other node is known. It keeps doubling, because a node that joins later finds this one. */
const NO_PEERS_REFRESH_INTERVAL_MS = 3_000;

interface CachedNode extends DirectoryNode {
  /** When the node last announced itself on the chain, in Unix seconds. */
  readonly seenAt: number;
}

export interface NodeDirectoryDeps {
  readonly reader: Pick<ChainReader, "read" | "now">;
  readonly deployment: Pick<Deployment, "nodeRegistry">;
  readonly clock: Clock;
  readonly log: Pick<OracleLog, "warn">;
}

/**
 * A cache of the on-chain node registry, for the peer-to-peer layer. It loads only a sample of a large registry, and
 * rereads a node's details only after a new announcement. An unknown node is looked up when it connects.
 */
export class NodeDirectory implements PeerDirectory {
  private readonly deps: NodeDirectoryDeps;
  private readonly nodes = new Map<Address, CachedNode>();
  /** Addresses of connected peers that are not in the directory and are waiting to be looked up. */
  private readonly asked = new Set<Address>();

  constructor(deps: NodeDirectoryDeps) {
    this.deps = deps;
  }

  find(node: Address): DirectoryNode | undefined {
    const address = this.nodes.has(node) ? node : getAddress(node); // Checksumming is slower than the lookup.
    const known = this.nodes.get(address);
    if (known === undefined && this.asked.size < NODE_DETAILS_BATCH_SIZE) this.asked.add(address);
    return known;
  }

  all(): readonly DirectoryNode[] {
    return [...this.nodes.values()];
  }

  /** Rereads a node from the registry, in case it is new or its addresses changed. Falls back to the cache if the RPC fails. */
  async lookUp(node: Address): Promise<DirectoryNode | undefined> {
    await this.readInFull([getAddress(node)]).catch((error: unknown) => this.warn(error));
    return this.find(node);
  }

  /** Keeps the directory up to date until `signal` fires. */
  async run(signal: AbortSignal): Promise<void> {
    let [lookAt, aloneMs] = [0, NO_PEERS_REFRESH_INTERVAL_MS];
    while (!signal.aborted) {
      try {
        if (this.deps.clock.now() >= lookAt) {
          await this.look();
          lookAt = this.deps.clock.now() + (this.isAlone ? aloneMs : REFRESH_INTERVAL_MS);
          aloneMs = Math.min(2 * aloneMs, REFRESH_INTERVAL_MS);
        }
        await this.lookUpAsked();
      } catch (error) {
        if (!signal.aborted) this.warn(error);
      }
      await this.deps.clock.sleep(
        this.isAlone ? NO_PEERS_REFRESH_INTERVAL_MS : NODE_LOOKUP_INTERVAL_MS,
        signal,
      );
    }
  }

  /** Tells whether the registry contains no other node. */
  private get isAlone(): boolean {
    return this.nodes.size < 2;
  }

  /** Lists the registry, and reads the details of nodes that are new or have made a new announcement. */
  async look(): Promise<void> {
    const since = this.deps.reader.now() - MAX_ANNOUNCEMENT_AGE_SECONDS;
    const alive = (await this.rows()).filter(({ seenAt }) => seenAt > since);
    const seenAt = new Map(alive.map((row) => [row.node, row.seenAt]));
    for (const node of this.nodes.keys()) if (!seenAt.has(node)) this.nodes.delete(node);
    const best = alive.sort((one, other) => Number(other.paid - one.paid)).splice(0, MAX_TOP_EARNING_NODES);
    const others = alive.filter(() => Math.random() * alive.length < RANDOM_NODE_SAMPLE_SIZE);
    const wanted = new Set([...this.nodes.keys(), ...[...best, ...others].map(({ node }) => node)]);
    await this.readInFull([...wanted].filter((node) => this.nodes.get(node)?.seenAt !== seenAt.get(node)));
  }

  /** Looks up the addresses that `find` did not know. */
  async lookUpAsked(): Promise<void> {
    await this.readInFull([...this.asked]);
    this.asked.clear();
  }

  private warn(error: unknown): void {
    this.deps.log.warn({ error: errorFields(error) }, "registry-not-read");
  }

  private async rows() {
    const rows: { readonly node: Address; readonly seenAt: number; readonly paid: bigint }[] = [];
    for (let page = 0; page < MAX_PAGES; page++) {
      const read = await this.deps.reader.read((client) =>
        client.readContract({
          address: this.deps.deployment.nodeRegistry,
          abi: nodeRegistryAbi,
          functionName: "list",
          args: [BigInt(page * REGISTRY_PAGE_SIZE), BigInt(REGISTRY_PAGE_SIZE)],
        }),
      );
      rows.push(...read);
      if (read.length < REGISTRY_PAGE_SIZE) break;
    }
    return rows;
  }

  /** Rereads these nodes' addresses. Throws `RPC_UNAVAILABLE`. */
  async readInFull(nodes: readonly Address[]): Promise<void> {
    const since = this.deps.reader.now() - MAX_ANNOUNCEMENT_AGE_SECONDS;
    for (let from = 0; from < nodes.length; from += NODE_DETAILS_BATCH_SIZE) {
      const batch = nodes.slice(from, from + NODE_DETAILS_BATCH_SIZE);
      const details = await this.deps.reader.read((client) =>
        client.readContract({
          address: this.deps.deployment.nodeRegistry,
          abi: nodeRegistryAbi,
          functionName: "read",
          args: [batch],
        }),
      );
      for (const [index, node] of batch.entries()) {
        const found = details[index];
        if (found === undefined || found.owner === zeroAddress) continue; // The RPC may be lagging.
        const { publicKey, seenAt, offer, isRetired } = found;
        const { addresses: multiaddrs = [], links, relays, relayBytesPerDay } = decodeNodeOffer(offer) ?? {};
        if (isRetired || seenAt <= since) this.nodes.delete(node);
        else this.nodes.set(node, { node, publicKey, seenAt, multiaddrs, links, relays, relayBytesPerDay });
      }
    }
  }
}
