/**
 * Decides whose turn it is at a node that knows its consumers. `planQueue` is a pure function. It sorts the waiting runs, and
 * books each at the first time at which it delays none before it, like Slurm's conservative backfill. A run may start if
 * that time is now. The order is:
 *
 * 1. runs that the node is already preparing, each with the rest of its group
 * 2. a run that has reached the front, and for which free GPUs are being held
 * 3. runs that were overtaken at least `AGEING_SECONDS` ago
 * 4. the member with the fewest GPUs in use across the lab, counting that member's runs further ahead
 * 5. among equals, a member who has not just had a GPU here
 * 6. the oldest run
 *
 * Nodes share no lock. A run for one node cannot deadlock, because it takes the first turn that it gets anywhere. Groups
 * need several turns at once, so at every node a group stays behind those that were submitted before it. The tickets of one group
 * at one node are booked for the same time, like one large run.
 */

import { type TicketGroup, UNKNOWN_TIME } from "@dekuper/protocol";
import type { Address } from "viem";
import { gpusOf, type ResourceDemand } from "./demand.ts";
import { type CapacityOverTime, Timeline } from "./timeline.ts";

/** How long after it was first overtaken a run goes ahead regardless of its member's share. */
export const AGEING_SECONDS = 4 * 3_600;
/** Only this many runs are booked in the future, which bounds the work. Those behind may still use what is free. */
const MAX_RESERVATIONS = 64;

/** A run that waits for a node's machines. Times are Unix times. */
export interface Contender {
  readonly key: string;
  readonly member: Address;
  readonly demand: ResourceDemand;
  /** How long its lease lasts at most. */
  readonly seconds: number;
  readonly isSilent?: boolean | undefined;
  /** True if it has no ticket, and so comes last. */
  readonly isNewcomer?: boolean | undefined;
  /** Set while the node prepares it. It stays `behind` the runs that it was allowed to pass, in case it no longer ends in time. */
  readonly claim?: { readonly behind: readonly string[] } | undefined;
  readonly holdsSince?: number | undefined;
  readonly overtakenAt?: number | undefined;
  /** True if it had an expected start a moment ago. Machines that are being vacated look as if their owner used them. */
  readonly wasExpected?: boolean | undefined;
  readonly group?: TicketGroup | undefined;
  readonly notBefore?: number | undefined;
}

export interface QueueNode extends CapacityOverTime {
  /** The GPUs of each member's running leases, at all nodes of the lab. */
  readonly use: ReadonlyMap<Address, number>;
  /** When each member last gave up a GPU here, if that was just now. */
  readonly releasedAt: ReadonlyMap<Address, number>;
}

export interface Place {
  readonly contender: Contender;
  readonly isTurn: boolean;
  /** When it can start. Undefined if that is unknown. */
  readonly startsAt?: number | undefined;
  /** When its reservation begins, which for a group may be later. */
  readonly bookedAt?: number | undefined;
  /** True if it is the first that has to wait, and free GPUs are held for it. */
  readonly isHolding?: boolean | undefined;
}

/** Returns the places of `contenders`, who are given oldest first, in the order of the queue. */
export function planQueue(contenders: readonly Contender[], node: QueueNode, now: number): Place[] {
  return bookInOrder(inOrder(contenders, node, now), node, now);
}

function bookInOrder(order: readonly Contender[], node: QueueNode, now: number): Place[] {
  const timeline = new Timeline(node, now);
  const places: Place[] = [];
  let reservations = 0;
  let isFrozen = false;
  for (const gang of gangsOf(order)) {
    const [first] = gang;
    if (first.isSilent) {
      places.push({ contender: first, isTurn: false });
      continue;
    }
    const hasGpus = gang.some(({ demand }) => gpusOf(demand) > 0);
    const notBefore = Math.max(...gang.map(({ notBefore = now }) => notBefore));
    const from: number = isFrozen && first.claim === undefined && hasGpus ? now + 1 : now;
    const isFarBack = reservations >= MAX_RESERVATIONS;
    const fitsNow = () => (from === now && timeline.fitsAll(gang, now) ? now : undefined);
    const startsAt = isFarBack ? fitsNow() : timeline.earliestForAll(gang, from);
    const isEarly = startsAt !== undefined && startsAt < notBefore;
    const bookedAt = isEarly ? timeline.earliestForAll(gang, notBefore) : startsAt;
    // A group that cannot tell when its other nodes have room must leave the one hold to a run that can use it.
    const isReserved = bookedAt !== undefined && bookedAt > now && bookedAt < UNKNOWN_TIME;
    const isHolding =
      isReserved && reservations === 0 && gang.some(({ demand }) => timeline.hasIdleGpuFor(demand));
    if (bookedAt !== undefined)
      for (const { demand, seconds } of gang)
        timeline.book({ ...demand, from: bookedAt, until: bookedAt + seconds });
    else if (gang.every(({ wasExpected }) => wasExpected) && !isFarBack && hasGpus) isFrozen = true;
    if (isReserved) reservations++;
    for (const contender of gang)
      places.push({ contender, isTurn: startsAt === now, startsAt, bookedAt, isHolding });
  }
  return places;
}

/** Tells whether two tickets are of runs that start together. */
export const isSameGroup = (
  one: Pick<Contender, "member" | "group">,
  other: Pick<Contender, "member" | "group">,
): boolean => one.group !== undefined && one.group.id === other.group?.id && one.member === other.member;

/** Gathers each group's waiting tickets at the place of its first one. Any other contender is a gang of one. */
function gangsOf(order: readonly Contender[]): [Contender, ...Contender[]][] {
  const keyOf = ({ key, member, group, isSilent, claim }: Contender): string =>
    group && !isSilent && !claim ? `group ${member} ${group.id}` : key;
  return [...Map.groupBy(order, keyOf).values()] as [Contender, ...Contender[]][];
}

function inOrder(contenders: readonly Contender[], node: QueueNode, now: number): Contender[] {
  const use = new Map(node.use);
  const count = ({ member, demand, isSilent }: Contender): void =>
    void use.set(member, (use.get(member) ?? 0) + (isSilent ? 0 : gpusOf(demand)));
  const claims = contenders.filter(({ claim }) => claim !== undefined);
  // A group's first claim raises its member's share, which must not cost the rest of the group their turn.
  const leaderOf = (contender: Contender) =>
    contender.claim || contender.isSilent
      ? undefined
      : claims.findLast((claim) => isSameGroup(claim, contender));
  const followers = contenders.filter(leaderOf);
  for (const contender of [...claims, ...followers]) count(contender);
  const precedence = ({ holdsSince, overtakenAt = Infinity, isNewcomer }: Contender): number[] => {
    if (holdsSince !== undefined) return [0, holdsSince];
    return now >= overtakenAt + AGEING_SECONDS ? [1, overtakenAt] : [isNewcomer ? 3 : 2, 0];
  };
  const waiting = contenders
    .filter((contender) => contender.claim === undefined && !followers.includes(contender))
    .map((contender, age) => ({ contender, age, precedence: precedence(contender) }));
  type Entry = (typeof waiting)[number];
  const byPrecedence = (one: Entry, other: Entry): number => compare(one.precedence, other.precedence);
  const share = ({ contender: { member }, age }: Entry): number[] => [
    use.get(member) ?? 0,
    node.releasedAt.get(member) ?? 0,
    age,
  ];
  const lines = [
    ...Map.groupBy(waiting.toSorted(byPrecedence), ({ contender }) => contender.member).values(),
  ];
  const groups = groupsByAge(waiting.map(({ contender }) => contender));
  const isNext = ({ contender }: Entry): boolean => !isWaitingGroup(contender) || contender === groups[0];
  const order: Contender[] = [];
  while (order.length < waiting.length) {
    const heads = lines.flatMap((line) => {
      const head = line.find(isNext);
      return head ? { line, head } : [];
    });
    const { line, head } = heads.reduce((best, next) =>
      (byPrecedence(next.head, best.head) || compare(share(next.head), share(best.head))) < 0 ? next : best,
    );
    line.splice(line.indexOf(head), 1);
    if (head.contender === groups[0]) groups.shift();
    order.push(head.contender);
    count(head.contender);
  }
  for (const contender of claims.toReversed()) {
    const own = [contender, ...followers.filter((other) => leaderOf(other) === contender)];
    const passed = order.filter(({ key }) => contender.claim?.behind.includes(key));
    const others = claims.filter((other) => other !== contender && !passed.includes(other));
    // It keeps its turn while it delays none of them, even if other runs have since got ahead of those.
    const endsInTime = (): boolean =>
      bookInOrder([...others, ...passed, ...own], node, now)
        .slice(-own.length)
        .every(({ isTurn }) => isTurn);
    const last = passed.at(-1);
    order.splice(last === undefined || endsInTime() ? 0 : order.indexOf(last) + 1, 0, ...own);
  }
  return order;
}

const isWaitingGroup = (contender: Contender): contender is Contender & { readonly group: TicketGroup } =>
  contender.group !== undefined && !contender.isSilent;

/**
 * Returns the tickets of groups, the oldest first. A group waits for those before it, but takes nobody's place, so it gains
 * nothing over a single run by its age or by a wrong clock.
 */
const groupsByAge = (contenders: readonly Contender[]): Contender[] =>
  contenders
    .filter(isWaitingGroup)
    .sort(
      ({ group: one }, { group: other }) =>
        one.since - other.since || Number(one.id > other.id) - Number(one.id < other.id),
    );

const compare = (one: readonly number[], other: readonly number[]): number =>
  one.map((value, index) => value - (other[index] ?? 0)).find((difference) => difference !== 0) ?? 0;
