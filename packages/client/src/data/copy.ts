import { type AnswerOf, type Digest, inParallel, type LeaseRef, type TreePart } from "@dekuper/protocol";
import type { Address } from "viem";
import { PARALLEL_TRANSFERS } from "../base/transfer-window.ts";
import type { PeerConnections } from "../transport/connections.ts";

/** A chunk that is stored on another node. */
export interface RemoteChunk extends Pick<TreePart, "name" | "rank"> {
  readonly at: NonNullable<TreePart["at"]>;
  /** The connections of the key that owns the chunk, which alone gets a ticket. Default: those of the lease's key. */
  readonly owner?: Pick<PeerConnections, "ask"> | undefined;
}

/** Chunks per request. The batch grows only while requests are fast, so that none takes long on a slow connection. */
const BATCH_SIZE = { first: 2, most: 64 } as const;
/**
 * A request is fast if it takes less than three times the fastest one, within these limits. Between distant nodes even that
 * one takes seconds, but it mostly waits for round trips, so larger batches take no longer.
 */
const FAST_REQUEST_MS = { least: 2_000, most: 15_000 } as const;

/** Asks a node to fetch a lease's chunks directly from other nodes, using tickets that each grant access to one tree. */
export class NodeToNodeCopier {
  readonly #links: Pick<PeerConnections, "ask">;
  readonly #node: Address;
  readonly #lease: LeaseRef;
  readonly #tickets = new Map<Digest, Promise<AnswerOf<"parts">>>();
  /** The trees that the node failed to fetch. */
  readonly #failed = new Set<Digest>();
  #size: number = BATCH_SIZE.first;
  #fastestMs = Number.POSITIVE_INFINITY;

  constructor(links: Pick<PeerConnections, "ask">, node: Address, { taskId, index }: LeaseRef) {
    this.#links = links;
    this.#node = node;
    this.#lease = { taskId, index };
  }

  /** Calls `onCopied` for the chunks that arrive; the caller must send the rest. Throws only if `signal` is aborted. */
  async copy<Part extends RemoteChunk>(
    parts: readonly Part[],
    onCopied: (parts: readonly Part[]) => void,
    signal?: AbortSignal,
  ): Promise<void> {
    const trees = [...Map.groupBy(parts, ({ at, rank }) => `${at.tree} ${rank}`).values()].map((all) => ({
      all,
      next: 0,
    }));
    // Take batches from the trees round-robin, so that all workers receive their chunks in parallel.
    const take = (): readonly Part[] | undefined => {
      const tree = trees.shift();
      if (tree === undefined) return undefined;
      const group = tree.all.slice(tree.next, tree.next + this.#size);
      tree.next += group.length;
      if (tree.next < tree.all.length) trees.push(tree);
      return group;
    };
    await inParallel(Array.from({ length: PARALLEL_TRANSFERS }), PARALLEL_TRANSFERS, async () => {
      for (let group = take(); group !== undefined; group = take())
        if (await this.#request(group, signal)) onCopied(group);
    });
  }

  async #request(group: readonly RemoteChunk[], signal: AbortSignal | undefined): Promise<boolean> {
    const [{ at, rank, owner = this.#links }] = group as [RemoteChunk];
    if (this.#failed.has(at.tree)) return false;
    const began = Date.now();
    try {
      const ticket = this.#tickets.get(at.tree) ?? owner.ask(at.node, "parts", { tree: at.tree }, signal);
      this.#tickets.set(at.tree, ticket);
      const request = {
        ...this.#lease,
        parts: group.map(({ name }) => name),
        ...(rank !== undefined && { rank }),
      };
      await this.#links.ask(
        this.#node,
        "copy",
        { ...request, from: { node: at.node, ...(await ticket) } },
        signal,
      );
      const tookMs = Date.now() - began;
      this.#fastestMs = Math.min(this.#fastestMs, tookMs);
      const { least, most } = FAST_REQUEST_MS;
      const isQuick = tookMs < Math.min(most, Math.max(least, 3 * this.#fastestMs));
      if (!isQuick) this.#size = Math.max(1, Math.floor(this.#size / 2));
      else if (group.length === this.#size) this.#size = Math.min(BATCH_SIZE.most, 2 * this.#size);
      return true;
    } catch {
      signal?.throwIfAborted();
      // A single failure may be temporary, such as a restart of the source node. Two in a row mean that it is unreachable.
      if (this.#size === 1) this.#failed.add(at.tree);
      this.#size = 1;
      this.#tickets.delete(at.tree);
      return false;
    }
  }
}
