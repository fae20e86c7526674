/**
 * Waits for capacity without reading the chain. A search of the market costs several RPC calls, but repeating its requests
 * to the providers that were busy costs none. So a waiting run asks only those, and searches again once one has room.
 * It polls only the first few of them. The others share a small allowance of requests, which their heartbeats direct.
 */

import {
  type Envelope,
  fewestOf,
  isDekuperError,
  isPassing,
  type Presence,
  type RequestOf,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import { backoff } from "../../base/polling.ts";
import type { ProviderChoice } from "../../model/provider-choice.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { connectionsFor } from "../../transport/trust-gate.ts";
import { noteRoom, partition } from "./asking.ts";

const MAX_BACKOFF_SECONDS = 60;
/** Seconds between two requests for capacity. New and displaced runs share it, so that neither has an advantage. */
export const searchBackoff: (tries: number) => number = backoff(2, MAX_BACKOFF_SECONDS);

/** How many nodes a waiting run polls. */
export const MAX_POLLED_NODES = 16;
/** The least time between two requests to the other nodes, in seconds: if a heartbeat shows more room, and if none does. */
const OTHERS_SECONDS = { withRoom: 2, inTurn: 15 } as const;

/** A request for an offer that a node could not serve, but may serve later. */
export interface PendingOffer {
  readonly node: Address;
  readonly request: RequestOf<"offer">;
  readonly choice?: ProviderChoice | undefined;
  readonly provider?: string | undefined;
  readonly hasQueue?: boolean | undefined;
  /** Set if the run should wait in this node's queue: at how many such nodes it must be its turn. */
  readonly turnsNeeded?: number | undefined;
}

type Load = Pick<Presence["heartbeat"], "freeGpus" | "leases">;
type Connections = Pick<PeerConnections, "ask" | "presence" | "isSilent">;

interface WatchedNode extends PendingOffer {
  tries: number;
  askedAt: number;
  isAsking?: boolean;
  /** True if its heartbeat has shown more room since it was last asked. */
  hasGained?: boolean;
  load?: Load | undefined;
}

const hasGainedCapacity = (before: Load | undefined, load: Load | undefined): boolean =>
  load !== undefined &&
  (before === undefined || load.freeGpus > before.freeGpus || load.leases < before.leases);

const mayHaveRoom = (load: Load | undefined, envelope: Envelope): boolean =>
  load !== undefined && load.freeGpus >= envelope.resources.gpus * fewestOf(envelope);

/** Repeats requests with back-off, and sooner when a node's heartbeat shows more capacity. Times are Unix times. */
export class CapacityWatch {
  readonly #links: Connections;
  readonly #nodes: readonly WatchedNode[];
  readonly #startsAt: number;
  #otherAskedAt: number;
  #hasNews = false;

  constructor(links: Connections, pending: readonly PendingOffer[], now: number) {
    this.#links = links;
    const [silent, present] = partition(pending, ({ node }) => links.isSilent(node));
    this.#nodes = [...present, ...silent].map((one) => ({ ...one, tries: 1, askedAt: now }));
    this.#otherAskedAt = now;
    this.#startsAt = now + searchBackoff(1);
  }

  /** Sends the requests that are due, in the background. Returns true once a node has made an offer or refused for good. */
  poll(now: number): boolean {
    // A command that is about to detach need not subscribe to heartbeats.
    if (this.#hasNews || this.#nodes.length === 0 || now < this.#startsAt) return this.#hasNews;
    const present = this.#links.presence();
    for (const watched of this.#nodes) {
      const load = present.get(watched.node)?.heartbeat;
      if (hasGainedCapacity(watched.load, load)) Object.assign(watched, { tries: 1, hasGained: true });
      watched.load = load;
    }
    this.#askAnother(now);
    for (const watched of this.#nodes.slice(0, MAX_POLLED_NODES)) {
      const { load } = watched;
      const delay = searchBackoff(watched.tries);
      // Dialling a silent node reads its address from the chain, so wait for its heartbeat instead.
      const isGone =
        delay === MAX_BACKOFF_SECONDS && load === undefined && this.#links.isSilent(watched.node);
      if (!watched.isAsking && !isGone && now >= watched.askedAt + delay) void this.#ask(watched, now);
    }
    return false;
  }

  #askAnother(now: number): void {
    if (now < this.#otherAskedAt + OTHERS_SECONDS.withRoom) return;
    const others = this.#nodes.slice(MAX_POLLED_NODES).filter(({ isAsking }) => !isAsking);
    const isTurn = now >= this.#otherAskedAt + OTHERS_SECONDS.inTurn;
    const next =
      others.find(({ hasGained, load, request }) => hasGained && mayHaveRoom(load, request.envelope)) ??
      others
        .filter(({ node }) => isTurn && !this.#links.isSilent(node))
        .sort((one, other) => one.askedAt - other.askedAt)[0];
    if (next === undefined) return;
    this.#otherAskedAt = now;
    void this.#ask(next, now);
  }

  async #ask(watched: WatchedNode, now: number): Promise<void> {
    Object.assign(watched, { isAsking: true, hasGained: false, askedAt: now, tries: watched.tries + 1 });
    const answer = await connectionsFor(this.#links, watched.choice)
      .ask(watched.node, "offer", watched.request, timeoutSignal(REQUEST_TIMEOUT_MS))
      .catch((error: unknown) => {
        // A silent node has no room to offer, and is asked again. One that was upgraded will never have any.
        this.#hasNews ||= isDekuperError(error, "VERSION_UNSUPPORTED");
      });
    watched.isAsking = false;
    if (answer === undefined) return;
    // A node that was down or drained at the search turns out to have a queue, which the run must join.
    const mayJoin =
      "refused" in answer && answer.refused.hasQueue && watched.request.ticket && !watched.hasQueue;
    if (!mayJoin && "refused" in answer && isPassing(answer.refused)) return;
    this.#hasNews = true;
    noteRoom(this.#links, watched.node);
  }
}
