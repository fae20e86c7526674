/**
 * Waits for capacity without reading the chain. A search of the market costs several RPC calls, but repeating its requests
 * to the providers that were busy costs none. So a waiting run asks only those, and searches again once one has room.
 */

import { isDekuperError, isPassing, type Presence, type RequestOf } from "@dekuper/protocol";
import type { Address } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import { backoff } from "../../base/polling.ts";
import type { ProviderChoice } from "../../model/provider-choice.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { connectionsFor } from "../../transport/trust-gate.ts";

const MAX_BACKOFF_SECONDS = 60;
/** Seconds between two requests for capacity. New and displaced runs share it, so that neither has an advantage. */
export const searchBackoff: (tries: number) => number = backoff(2, MAX_BACKOFF_SECONDS);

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
  load?: Load | undefined;
}

const hasGainedCapacity = (before: Load | undefined, load: Load | undefined): boolean =>
  load !== undefined &&
  (before === undefined || load.freeGpus > before.freeGpus || load.leases < before.leases);

/** Repeats requests with back-off, and sooner when a node's heartbeat shows more capacity. Times are Unix times. */
export class CapacityWatch {
  readonly #links: Connections;
  readonly #nodes: readonly WatchedNode[];
  readonly #startsAt: number;
  #hasNews = false;

  constructor(links: Connections, pending: readonly PendingOffer[], now: number) {
    this.#links = links;
    this.#nodes = pending.map((one) => ({ ...one, tries: 1, askedAt: now }));
    this.#startsAt = now + searchBackoff(1);
  }

  /** Sends the requests that are due, in the background. Returns true once a node has made an offer or refused for good. */
  poll(now: number): boolean {
    // A command that is about to detach need not subscribe to heartbeats.
    if (this.#hasNews || this.#nodes.length === 0 || now < this.#startsAt) return this.#hasNews;
    const present = this.#links.presence();
    for (const watched of this.#nodes) {
      const load = present.get(watched.node)?.heartbeat;
      if (hasGainedCapacity(watched.load, load)) watched.tries = 1;
      watched.load = load;
      const delay = searchBackoff(watched.tries);
      // Dialling a silent node reads its address from the chain, so wait for its heartbeat instead.
      const isGone =
        delay === MAX_BACKOFF_SECONDS && load === undefined && this.#links.isSilent(watched.node);
      if (!watched.isAsking && !isGone && now >= watched.askedAt + delay) void this.#ask(watched, now);
    }
    return false;
  }

  async #ask(watched: WatchedNode, now: number): Promise<void> {
    Object.assign(watched, { isAsking: true, askedAt: now, tries: watched.tries + 1 });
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
    if (mayJoin || !("refused" in answer && isPassing(answer.refused))) this.#hasNews = true;
  }
}
