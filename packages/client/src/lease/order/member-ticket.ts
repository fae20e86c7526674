/**
 * The ticket of one member of a gang. It is active at one node, its *home*, and on standby at the others, where it keeps a
 * place but reserves nothing. If it reserved everywhere, it would stand in the way of its own gang.
 */

import { isPassing, type TicketGroup, UNKNOWN_TIME } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { connectionsFor } from "../../transport/trust-gate.ts";
import type { PendingOffer } from "./capacity-watch.ts";
import { leaveQueues, QUEUE_TIMEOUT_MS, type QueuePlace } from "./queue-ticket.ts";

/** How long a lost expected start is remembered. While a machine is being vacated, its node cannot tell when it has room. */
const FORECAST_GRACE_SECONDS = 60;

interface Answer {
  readonly position: number;
  readonly isTurn: boolean;
  readonly startsAt?: number | undefined;
  readonly aloneAt?: number | undefined;
}

/** What a node at which the ticket is on standby would give it. Times are Unix times, or `UNKNOWN_TIME`. */
export interface Alternative {
  readonly queue: PendingOffer;
  readonly startsAt: number;
  /** Its start if the rest of the gang left that node. */
  readonly aloneAt: number;
}

export interface MemberContext {
  readonly links: Pick<PeerConnections, "ask">;
  readonly group: TicketGroup;
  /** Returns the Unix time at which the whole gang expects room, unless that is now. */
  notBefore(): number | undefined;
  /** Runs requests after the gang's earlier ones, which would otherwise undo them. */
  enqueue(work: () => Promise<void>): void;
}

export class MemberTicket {
  readonly id: Hex;
  readonly #gang: MemberContext;
  /** All nodes that may have the ticket. */
  readonly holders = new Set<Address>();
  /** The queues that fit the member. None once it has chosen a provider. */
  queues: readonly PendingOffer[] = [];
  home: Address | undefined;
  /** True once a node has refused the task for good. */
  isRefused = false;
  #answer: Answer | undefined;
  #forecast: { readonly startsAt: number; readonly heardAt: number } | undefined;

  constructor(id: Hex, gang: MemberContext) {
    this.id = id;
    this.#gang = gang;
  }

  /** The node at which it is the member's turn, if there is one. */
  get turns(): readonly Address[] {
    return this.#answer?.isTurn && this.home ? [this.home] : [];
  }

  /** When its home expects room for it and for the other members there, as a Unix time or `UNKNOWN_TIME`. */
  get startsAt(): number {
    return this.#forecast?.startsAt ?? UNKNOWN_TIME;
  }

  get place(): QueuePlace | undefined {
    const { node, provider = "" } = this.#queueAtHome() ?? {};
    if (node === undefined || this.#answer === undefined) return undefined;
    return { position: this.#answer.position, node, provider, expectedStartAt: this.#forecast?.startsAt };
  }

  /** Takes the queues that a search has found. The member keeps its home if that is among them. */
  async join(queues: readonly PendingOffer[]): Promise<void> {
    this.queues = queues;
    this.isRefused = false;
    for (const { node } of queues) this.holders.add(node);
    if (this.#queueAtHome() === undefined) await this.#leaveHome(undefined);
  }

  /** Notes that a node is about to prepare the member, so that its home, if that is another, may serve somebody else. */
  choose({ node, hasQueue }: { readonly node: Address; readonly hasQueue?: boolean | undefined }): void {
    if (hasQueue) this.holders.add(node);
    this.queues = [];
    this.#gang.enqueue(() => this.#leaveHome(hasQueue ? node : undefined));
  }

  /** Renews the ticket at its home. `now` is Unix time. */
  async renew(now: number): Promise<void> {
    const queue = this.#queueAtHome();
    if (queue === undefined) return;
    this.#answer = await this.#ask(queue, false);
    const { startsAt } = this.#answer ?? {};
    if (startsAt !== undefined) this.#forecast = { startsAt, heardAt: now };
    else if (now > (this.#forecast?.heardAt ?? 0) + FORECAST_GRACE_SECONDS) this.#forecast = undefined;
  }

  /** Asks all nodes but its home, and returns their answers, the earliest start first. */
  async alternatives(): Promise<Alternative[]> {
    const ask = async (queue: PendingOffer) => {
      const answer = await this.#ask(queue, true);
      const { startsAt = UNKNOWN_TIME, aloneAt = UNKNOWN_TIME, isTurn = false } = answer ?? {};
      // Nodes' clocks differ, and of several turns the search's order has the best first.
      return answer ? { queue, startsAt: isTurn ? 0 : startsAt, aloneAt } : [];
    };
    const answers = await Promise.all(this.queues.filter(({ node }) => node !== this.home).map(ask));
    return answers.flat().sort((one, other) => one.startsAt - other.startsAt);
  }

  async moveTo({ queue }: Alternative, now: number): Promise<void> {
    if (!this.queues.includes(queue)) return; // it has chosen a provider meanwhile
    await this.#leaveHome(queue.node);
    await this.renew(now);
  }

  /** Takes over the forecast of a member that has just moved to the same home, because they can only start together. */
  follow(newcomer: MemberTicket): void {
    this.#answer = newcomer.#answer;
    this.#forecast = newcomer.#forecast;
  }

  #queueAtHome(): PendingOffer | undefined {
    return this.queues.find(({ node }) => node === this.home);
  }

  async #leaveHome(next: Address | undefined): Promise<void> {
    const { home } = this;
    [this.home, this.#answer, this.#forecast] = [next, undefined, undefined];
    if (home !== undefined && home !== next) await leaveQueues(this.#gang.links, this.id, [home], true);
  }

  async #ask({ node, choice, request }: PendingOffer, isStandby: boolean): Promise<Answer | undefined> {
    const { links, group } = this.#gang;
    const { envelope, acceptsInterruption } = request;
    const notBefore = isStandby ? undefined : this.#gang.notBefore();
    const wait = {
      ticket: this.id,
      envelope,
      group,
      ...(acceptsInterruption && { acceptsInterruption }),
      ...(notBefore !== undefined && { notBefore }),
      ...(isStandby && { isStandby }),
    };
    const answer = await connectionsFor(links, choice)
      .ask(node, "wait", wait, timeoutSignal(QUEUE_TIMEOUT_MS))
      .catch(() => undefined); // a silent node keeps the ticket, and is asked again
    if (answer === undefined || !("refused" in answer)) return answer;
    this.isRefused ||= !isPassing(answer.refused);
    return undefined;
  }
}
