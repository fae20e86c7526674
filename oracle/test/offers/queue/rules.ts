/** The queue's rules, stated again in whole GPUs and by brute force, to judge the daemon's plans. */

import assert from "node:assert/strict";
import type { Address } from "viem";
import { AGEING_SECONDS } from "../../../src/offers/plan/queue.ts";
import type { TicketPlace } from "../../../src/offers/queue/tickets.ts";
import type { Workstation } from "./workstation.ts";

const gpusOf = ({ contender }: TicketPlace): number => contender.demand.resources.gpus;

export const isWaiting = ({ contender }: TicketPlace): boolean => !contender.isSilent && !contender.claim;

export interface History {
  /** The tickets' ids in the order of their arrival. */
  readonly arrivals: readonly string[];
  /** When a younger run first started while each ticket waited. */
  readonly overtakenAt: ReadonlyMap<string, number>;
  readonly endedAt: ReadonlyMap<Address, number>;
}

/**
 * No run is ahead of another except by a reservation, a long wait, a smaller share or its age, or because that one
 * is a group behind an older group.
 */
export function checkOrder(node: Workstation, places: readonly TicketPlace[], history: History): void {
  const waiting = places.filter(isWaiting);
  const groups = waiting.flatMap(({ ticket }) => ticket.group?.since ?? []);
  assert.deepEqual(
    groups,
    groups.toSorted((one, other) => one - other),
    "groups are in one order everywhere",
  );
  const use = new Map(node.elsewhere());
  const count = (member: Address, gpus: number) => use.set(member, (use.get(member) ?? 0) + gpus);
  for (const { job } of node.leases.values()) count(job.member, job.gpus);
  const isAged = ({ ticket: { id, overtakenAt = Infinity } }: TicketPlace): boolean => {
    assert.ok(overtakenAt >= (history.overtakenAt.get(id) ?? Infinity), `${id} ages, but was not overtaken`);
    return node.now >= overtakenAt + AGEING_SECONDS;
  };
  const classOf = (place: TicketPlace) => (place.ticket.holdsSince !== undefined ? 0 : isAged(place) ? 1 : 2);
  const ageOf = ({ ticket }: TicketPlace) => history.arrivals.indexOf(ticket.id);
  const waitsForOlderGroup = (other: TicketPlace, from: number): boolean =>
    other.ticket.group !== undefined &&
    waiting.slice(from, waiting.indexOf(other)).some(({ ticket }) => ticket.group);
  for (const [at, place] of waiting.entries()) {
    const { member, id } = place.ticket;
    for (const other of waiting.slice(at + 1)) {
      if (waitsForOlderGroup(other, at)) continue;
      const what = `${id} is ahead of ${other.ticket.id}`;
      assert.ok(classOf(place) <= classOf(other), what);
      if (classOf(place) < 2) continue;
      const lead = (use.get(other.ticket.member) ?? 0) - (use.get(member) ?? 0);
      const hasJustRun = node.now <= (history.endedAt.get(other.ticket.member) ?? 0) + 120;
      const yields = hasJustRun && other.ticket.member !== member;
      assert.ok(lead > 0 || (lead === 0 && (yields || ageOf(place) < ageOf(other))), what);
    }
    count(member, gpusOf(place));
  }
}

/** Each run is booked at the first moment at which it delays none ahead of it, so no GPU idles that a run could use. */
export function checkSchedule(node: Workstation, places: readonly TicketPlace[]): void {
  const { now } = node;
  const ticketed = new Set(places.map(({ ticket }) => ticket.lease));
  // A lease that is being prepared without a ticket has a place that the queue does not publish.
  if ([...node.leases.values()].some(({ state, name }) => state !== "running" && !ticketed.has(name))) return;
  const spans = node.running.map(({ job, endsAt }) => ({
    gpus: job.gpus,
    from: now,
    until: Math.max(endsAt, now + 1),
  }));
  const usedAt = (time: number) =>
    spans.reduce((sum, { gpus, from, until }) => sum + (from <= time && time < until ? gpus : 0), 0);
  for (const place of places.filter(({ contender }) => !contender.isSilent)) {
    const { seconds, notBefore = now } = place.contender;
    const fitsAt = (start: number) =>
      [
        start,
        ...spans.map(({ from }) => from).filter((from) => from > start && from < start + seconds),
      ].every((time) => usedAt(time) + gpusOf(place) <= node.gpus);
    const first = (least: number) =>
      Math.min(
        ...[least, ...spans.map(({ until }) => until)].filter((time) => time >= least && fitsAt(time)),
      );
    const from = first(Math.max(now, notBefore));
    assert.deepEqual([place.startsAt, place.bookedAt, place.isTurn], [first(now), from, first(now) === now]);
    spans.push({ gpus: gpusOf(place), from, until: from + seconds });
  }
}
