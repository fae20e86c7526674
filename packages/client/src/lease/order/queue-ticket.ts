/**
 * A run's ticket in the queues of the nodes that fit it. The nodes share no lock: the run takes the first turn that it gets,
 * and lets the other nodes skip it at once. A run that needs several nodes tells each when the others expect room, so that
 * short runs can use its reservations until then.
 */

import { isDekuperError, isPassing, UNKNOWN_TIME } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { type Clock, timeoutSignal, unixSecondsOf } from "../../base/clock.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { connectionsFor } from "../../transport/trust-gate.ts";
import { noteRoom } from "./asking.ts";
import type { PendingOffer } from "./capacity-watch.ts";

/** Where a run waits. Of several queues, this is the one in which it expects to start. */
export interface QueuePlace {
  /** From 1. */
  readonly position: number;
  readonly node: Address;
  readonly provider: string;
  /** The Unix time at which it starts if the runs before it use their whole time limits. Unset if that is unknown. */
  readonly expectedStartAt?: number | undefined;
}

export const QUEUE_TIMEOUT_MS = 5_000;
/** Runs far back ask less often, but well within `TICKET_SILENCE_SECONDS`. */
const MAX_RENEWAL_SECONDS = 15;
export const renewalSeconds = (position: number): number => Math.min(MAX_RENEWAL_SECONDS, 1 + position);

type Links = Pick<PeerConnections, "ask">;

interface Queue extends PendingOffer {
  askedAt: number;
  asking?: Promise<void> | undefined;
  answer?:
    | { readonly position: number; readonly isTurn: boolean; readonly startsAt?: number | undefined }
    | undefined;
  /** True once the node has refused the task for good. */
  isClosed?: boolean;
}

/** What a supervisor needs of the ticket of one run, or of the tickets of a gang. */
export type Ticket = Pick<
  QueueTicket,
  "id" | "nodes" | "hasNews" | "place" | "join" | "poll" | "keepAlive" | "choose" | "leave"
>;

export class QueueTicket {
  readonly id: Hex;
  readonly #links: Links;
  readonly #since: number;
  /** The queues in which the ticket is being renewed. */
  #queues: readonly Queue[] = [];
  #needs = 1;
  /** All nodes that may have the ticket. */
  readonly #holders: Set<Address>;
  readonly #chosen = new Set<Address>();
  #sending: Promise<unknown> = Promise.resolve();

  /** `since` is when the run was submitted, in Unix milliseconds. `holders` got the ticket from an earlier supervisor. */
  constructor(links: Links, id: Hex, since: number, holders: readonly Address[] = []) {
    this.#links = links;
    this.id = id;
    this.#since = since;
    this.#holders = new Set(holders);
  }

  get nodes(): readonly Address[] {
    return [...this.#holders];
  }

  /** True if the run should search now, because enough nodes have given it its turn, or one has changed its mind. */
  get hasNews(): boolean {
    const turns = this.#queues.filter(({ answer }) => answer?.isTurn).length;
    return turns >= this.#needs || this.#queues.some(({ isClosed }) => isClosed);
  }

  get place(): QueuePlace | undefined {
    const { node, provider = "", answer } = this.#decisive() ?? {};
    if (node === undefined || answer === undefined) return undefined;
    return { position: answer.position, node, provider, expectedStartAt: answer.startsAt };
  }

  /** Waits in the queues that a search has found, and is skipped in all others. Never throws. */
  async join(pending: readonly PendingOffer[], now: number): Promise<void> {
    const queues = pending.filter(({ turnsNeeded }) => turnsNeeded !== undefined);
    this.#skipAllBut([...queues.map(({ node }) => node), ...(queues.length === 0 ? this.#chosen : [])]);
    this.#chosen.clear();
    this.#needs = queues[0]?.turnsNeeded ?? 1;
    this.#queues = queues.map((one) => ({ ...one, askedAt: now }));
    for (const { node } of queues) this.#holders.add(node);
    await Promise.all(this.#queues.map((queue) => this.#renew(queue, now)));
  }

  /** Renews the ticket where that is due, in the background. `now` is Unix time. */
  poll(now: number): void {
    for (const queue of this.#queues)
      if (!queue.asking && now >= queue.askedAt + renewalSeconds(queue.answer?.position ?? 1))
        void this.#renew(queue, now);
  }

  /** Keeps the run's turn while it gets ready to use it, which for large inputs takes minutes. */
  async keepAlive(clock: Clock, signal: AbortSignal): Promise<void> {
    while (this.#queues.length > 0 && !signal.aborted) {
      this.poll(unixSecondsOf(clock));
      await clock.sleep(1_000, signal).catch(() => undefined); // an abort ends the loop
    }
  }

  /** Notes that a node is about to prepare the run. Once it has all that it needs, the others may serve somebody else. */
  choose({ node, hasQueue }: { readonly node: Address; readonly hasQueue?: boolean | undefined }): void {
    if (hasQueue) this.#holders.add(node);
    if (this.#chosen.add(node).size >= this.#needs) this.#skipAllBut([...this.#chosen]);
  }

  /** Gives the ticket back everywhere. Never throws. */
  async leave(): Promise<void> {
    const nodes = this.nodes;
    this.#holders.clear();
    await this.#send(nodes, false);
  }

  #skipAllBut(kept: readonly Address[]): void {
    const others = this.nodes.filter((node) => !kept.includes(node));
    void this.#send(others, true);
  }

  /** Stops renewing, and sends `leave` after the requests in flight, which would otherwise undo it. */
  #send(nodes: readonly Address[], keepsPlace: boolean): Promise<unknown> {
    const asking = this.#queues.filter(({ node }) => nodes.includes(node)).map((queue) => queue.asking);
    this.#queues = [];
    if (nodes.length > 0)
      this.#sending = Promise.all([this.#sending, ...asking]).then(() =>
        leaveQueues(this.#links, this.id, nodes, keepsPlace),
      );
    return this.#sending;
  }

  /** Returns the last of the queues that the run needs, if it takes the earliest. */
  #decisive(): Queue | undefined {
    const startOf = ({ answer }: Queue): number => answer?.startsAt ?? UNKNOWN_TIME;
    const positionOf = ({ answer }: Queue): number => answer?.position ?? UNKNOWN_TIME;
    return this.#queues.toSorted(
      (one, other) => startOf(one) - startOf(other) || positionOf(one) - positionOf(other),
    )[this.#needs - 1];
  }

  #renew(queue: Queue, now: number): Promise<void> {
    const { node, choice, request } = queue;
    const { envelope, acceptsInterruption } = request;
    const { isTurn, startsAt = UNKNOWN_TIME } = this.#decisive()?.answer ?? {};
    const together = this.#needs > 1 && {
      group: { id: this.id, since: Math.floor(this.#since) },
      ...(!isTurn && { notBefore: startsAt }),
    };
    const wait = {
      ticket: this.id,
      envelope,
      ...(acceptsInterruption && { acceptsInterruption }),
      ...together,
    };
    const ask = async (): Promise<void> => {
      let isUpgraded = false;
      const answer = await connectionsFor(this.#links, choice)
        .ask(node, "wait", wait, timeoutSignal(QUEUE_TIMEOUT_MS))
        .catch((error: unknown): undefined => {
          // A silent node keeps the ticket, and is asked again.
          isUpgraded = isDekuperError(error, "VERSION_UNSUPPORTED");
        });
      queue.answer = answer && !("refused" in answer) ? answer : undefined;
      if (queue.answer?.isTurn) noteRoom(this.#links, node);
      queue.isClosed =
        isUpgraded || (answer !== undefined && "refused" in answer && !isPassing(answer.refused));
      queue.asking = undefined;
    };
    queue.askedAt = now;
    queue.asking = ask();
    return queue.asking;
  }
}

/** Gives a ticket back, or with `keepsPlace` has it skipped. A node that misses this skips it a minute later anyway. */
export async function leaveQueues(
  links: Links,
  ticket: Hex,
  nodes: readonly Address[],
  keepsPlace = false,
): Promise<void> {
  const request = { ticket, ...(keepsPlace && { keepsPlace }) };
  // A node that misses this skips the ticket once it falls silent.
  await Promise.allSettled(
    nodes.map((node) => links.ask(node, "leave", request, timeoutSignal(QUEUE_TIMEOUT_MS))),
  );
}
