/**
 * Follows the other seats of one replica's group. Each seat is asked on its own, so that an unreachable one delays nothing.
 * A replica needs no quorum: it only follows the lead, whose node tells it when the lead has ended for good. Whenever that
 * is in doubt, the lead counts as lost, and the replica waits `LEAD_TIMEOUT_SECONDS` for it or a successor.
 */

import { isDeepStrictEqual } from "node:util";
import type { AnswerOf, Member } from "@dekuper/protocol";
import { LEAD_SEAT, LEAD_TIMEOUT_SECONDS } from "@dekuper/protocol";
import type { LeadStopCause, LeaseRecord } from "../../storage/journal/leases.ts";
import { type MeshPeer, PEER_RECHECK_SECONDS, RETRY_SECONDS } from "./mesh-peer.ts";

export interface GroupWatchDeps {
  readonly ask: (member: Member, signal: AbortSignal) => Promise<AnswerOf<"link">>;
  /** Reads from the chain whether the replica's consumer pays for a member. Undefined if the chain cannot tell yet. */
  readonly isPaid: (member: Member) => Promise<boolean | undefined>;
  readonly isUp: (seat: number) => boolean;
  /** Stores `LeaseRecord.leadMissingSince`. */
  readonly onLeadMissing: (since: number | undefined) => void;
  readonly onChange: () => void;
  /** Called for the first of a series of failures. */
  readonly onFailure: (member: Member, error: unknown) => void;
  /** Returns the chain's time, in Unix seconds. */
  readonly now: () => number;
}

/**
 * How often to ask the lead, and any seat whose link is down. In a small group, that is just below the daemon's default
 * `pollInterval`. A large one may have all replicas at one node, which must stay within the limit of requests between nodes.
 */
const askSecondsOf = (seats: number): number => Math.max(4, seats / 2);
/** How long a restarted daemon has to find the lead again, even if its time is up. */
const RELINK_SECONDS = 30;

interface SeatPeer extends MeshPeer {
  /** When to read the peer's lease from the chain next, in Unix seconds. */
  readAt: number;
  isFailing?: boolean;
  busy?: Promise<void> | undefined;
}

export class GroupWatch {
  /** The seats that are taken. */
  readonly peers = new Map<number, SeatPeer>();
  private readonly deps: GroupWatchDeps;
  private readonly since: number;
  private readonly askSeconds: number;
  private leadMissingSince: number | undefined;

  constructor(seats: number, deps: GroupWatchDeps) {
    this.deps = deps;
    this.askSeconds = askSecondsOf(seats);
    this.since = deps.now();
  }

  /** Takes the consumer's latest list, and checks the seats that are due in the background. */
  consider(record: LeaseRecord, signal: AbortSignal): void {
    const { members = [], envelope } = record;
    for (const [seat, { member }] of this.peers)
      if (!members.some((named) => isDeepStrictEqual(named, member))) this.peers.delete(seat);
    for (const member of members)
      if (!this.peers.has(member.site)) this.peers.set(member.site, { member, dueAt: 0, readAt: 0 });
    if (envelope.group?.seat !== LEAD_SEAT) this.timeLead(record);
    for (const peer of this.peers.values())
      if (this.deps.now() >= peer.dueAt)
        peer.busy ??= this.check(peer, signal).finally(() => {
          peer.busy = undefined;
        });
  }

  /** Returns why the replica must stop because of its lead, if it must. */
  leadCause(): LeadStopCause | undefined {
    if (this.peers.get(LEAD_SEAT)?.end?.isFinal) return "lead-ended";
    if (this.leadMissingSince === undefined) return undefined;
    const deadline = Math.max(this.leadMissingSince + LEAD_TIMEOUT_SECONDS, this.since + RELINK_SECONDS);
    return this.deps.now() >= deadline ? "lead-lost" : undefined;
  }

  /** Notes that a member's node has called. If it has not answered so far, it will now. */
  heardFrom({ site }: Member): void {
    const peer = this.peers.get(site);
    if (peer?.isFailing !== true || peer.route !== undefined) return;
    peer.dueAt = 0;
    this.deps.onChange();
  }

  async settled(): Promise<void> {
    await Promise.all([...this.peers.values()].map(({ busy }) => busy));
  }

  private timeLead({ leadMissingSince }: LeaseRecord): void {
    const { isUp, now, onLeadMissing } = this.deps;
    const { route, isPaid, end } = this.peers.get(LEAD_SEAT) ?? {};
    const isThere = route !== undefined && isPaid && end === undefined && isUp(LEAD_SEAT);
    this.leadMissingSince = isThere ? undefined : (leadMissingSince ?? now());
    if (this.leadMissingSince !== leadMissingSince) onLeadMissing(this.leadMissingSince);
  }

  private async check(peer: SeatPeer, signal: AbortSignal): Promise<void> {
    const { now, onChange, onFailure } = this.deps;
    const stateOf = () => JSON.stringify([peer.route, peer.isPaid, peer.end]);
    const before = stateOf();
    peer.dueAt = now() + (peer.route === undefined ? RETRY_SECONDS : this.askSeconds);
    try {
      await this.meet(peer, signal);
      peer.isFailing = false;
    } catch (error) {
      if (!peer.isFailing && !signal.aborted) onFailure(peer.member, error);
      peer.isFailing = true;
    }
    if (stateOf() !== before) onChange();
  }

  private async meet(peer: SeatPeer, signal: AbortSignal): Promise<void> {
    const { ask, isPaid, isUp, now } = this.deps;
    const { member } = peer;
    if (now() >= peer.readAt) {
      peer.isPaid = (await isPaid(member)) ?? peer.isPaid;
      if (peer.isPaid !== undefined) peer.readAt = now() + PEER_RECHECK_SECONDS;
    }
    const needsRoute = () =>
      peer.isPaid && peer.end === undefined && (peer.route === undefined || !isUp(member.site));
    // Only the lead's node knows why its lease is over, and it may hear the reason after the billing has stopped.
    if (member.site === LEAD_SEAT ? peer.end?.isFinal : !needsRoute()) return;
    const { key, door, token, end } = await ask(member, signal);
    peer.end = end;
    // New addresses would make the relay break the connections of a link that works.
    if (needsRoute()) peer.route = { key, door, token };
  }
}
