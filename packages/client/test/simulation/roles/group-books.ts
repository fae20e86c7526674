/** The simulation's own books of each group, and the invariants that read them. They go by what providers and the chain see. */

import { LEAD_SEAT, LEAD_TIMEOUT_SECONDS, type Outcome, worth } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Proposal } from "../../../src/run/proposal.ts";
import { type RunRecord, stopRequestOf } from "../../../src/run/record.ts";
import type { Chain, ChainObserver, Lease } from "../chain.ts";
import type { Machine } from "../machine.ts";
import type { Pod, PodObserver } from "../pod.ts";
import type { Program } from "../program.ts";
import { short, type World } from "../world.ts";
import { type GroupProvider, hasEndedForGood } from "./group-provider.ts";

/** How long billing may outlast the lead, and how long a supervisor has to fill a seat or announce it. In seconds. */
const FOLLOW_SECONDS = 120;
const RECOVERY_SECONDS = 240;
/** How much earlier than its lead a replica may reach their deadline. */
const START_SPREAD_SECONDS = 90;

export interface Book {
  readonly id: Hex;
  readonly names: readonly string[];
  readonly required: readonly number[];
  /** The pods whose orders were mined, by seat, the oldest first. */
  readonly pods: Pod[][];
  /** What the user has agreed to, with extensions. */
  budget: bigint | undefined;
  /** True if the budget leaves little for replacements, or the user has begun to stop members. */
  mayFallShort: boolean;
  isResumed?: boolean;
  leadId?: Hex;
  /** Unix time. */
  leadEndedAt?: number | undefined;
}

export class GroupBooks implements PodObserver, ChainObserver {
  readonly books = new Map<Hex, Book>();
  readonly #world: World;
  readonly #chain: Chain;
  readonly #machine: Machine;
  readonly #providers: readonly GroupProvider[];
  /** When a process last began or ended, an order was mined, or a fault lasted. Unix time. */
  #disturbedAt = 0;
  readonly #confirmed = new Map<Program, Book>();
  readonly #lastStarted = new Map<string, Pod>();

  constructor(world: World, chain: Chain, machine: Machine, providers: readonly GroupProvider[]) {
    [this.#world, this.#chain, this.#machine, this.#providers] = [world, chain, machine, providers];
  }

  /** Notes that the user has confirmed a group's plan. */
  open(book: Omit<Book, "pods" | "budget">, { price }: Proposal, program: Program): void {
    const opened = { ...book, pods: book.names.map((): Pod[] => []), budget: price?.atMost };
    this.books.set(book.id, opened);
    this.#confirmed.set(program, opened);
  }

  bookOfLead(id: Hex): Book | undefined {
    return [...this.books.values()].find(({ leadId }) => leadId === id);
  }

  /** Returns the pods that work now. */
  working(isLead: boolean): Pod[] {
    return [...this.books.values()]
      .flatMap(({ pods }) => (isLead ? pods.slice(0, 1) : pods.slice(1)).flat())
      .filter((pod) => !pod.isOver);
  }

  costOf({ pods }: Book): bigint {
    return pods.flat().reduce((sum, pod) => {
      const { ratePerHour, orderedAt, endsAt, stage } = pod.lease as Lease;
      const until = stage === "running" ? Math.min(endsAt, this.#world.now) : endsAt;
      return sum + worth(ratePerHour, orderedAt, until);
    }, 0n);
  }

  onRecord(
    program: Program,
    { id, name, trial, end, wishes }: RunRecord,
    before: RunRecord | undefined,
  ): void {
    if (wishes.some((request) => request.id.startsWith("deadline") && request.settledAt && !request.refusal))
      this.#world.reached.add("replica gets the lead's time");
    const book = this.#confirmed.get(program);
    if (before === undefined && trial?.replica?.seat === LEAD_SEAT && book !== undefined) book.leadId = id;
    if (end !== undefined && before?.end === undefined)
      program.note(`ends ${name} ${short(id)}: ${end.kind}`);
  }

  onOrderSent(taskId: Hex): void {
    const { book, seat, name } = this.#find(taskId);
    const prepared = this.#providers.flatMap(({ groups }) => [...groups.values()]);
    const missing = book.required.find((one) => !prepared.some((it) => it.id === book.id && it.seat === one));
    if (missing !== undefined)
      this.#world.fail(
        "a group starts whole",
        `${name} is ordered before ${book.names[missing]} is prepared.`,
      );
    const isFailed = this.#membersOf(book).some((one) => stopRequestOf(one)?.why?.reason === "member-ended");
    if (isFailed && book.pods[LEAD_SEAT]?.length === 0)
      this.#world.fail("a group starts whole", `${name} is ordered after the launch has failed.`);
    if (!book.required.includes(seat) && book.pods[LEAD_SEAT]?.length === 0)
      this.#world.fail("a group starts whole", `${name} is ordered before its lead.`);
  }

  onOrdered({ taskId, node }: Lease): void {
    const world = this.#world;
    const { book, seat, name } = this.#find(taskId);
    const pod = this.#providers.find(({ address }) => address === node)?.pods.get(taskId) as Pod;
    const before = book.pods[seat] as Pod[];
    world.note(`${short(taskId)} is ${name} of group ${short(book.id)}, at ${pod.site.name}`);
    // A move keeps the old machine until the new one has the key.
    const twin = before.find(
      (other) =>
        this.#isPaid(other) &&
        other.status().drainAt === undefined &&
        other.pause === undefined &&
        other.stopped?.why?.reason !== "drained",
    );
    if (twin) world.fail("nothing is paid twice", `${name} is still paid as ${short(twin.taskId)}.`);
    if (!book.required.includes(seat)) world.reached.add("further replica");
    if (before.length > 0) world.reached.add(seat === LEAD_SEAT ? "replaced lead" : "replaced replica");
    if (before.at(-1)?.round?.result?.statement.outcome === "TimeLimit")
      world.reached.add("replica returns from its time limit");
    if (before.at(-1)?.stopped?.why?.reason === "lead-lost") world.reached.add("replica returns");
    // The client cannot know that a lead has ended at a provider which it cannot reach.
    const wasUnheard = (before.at(-1)?.site.silentAt ?? 0) >= (book.leadEndedAt ?? Number.POSITIVE_INFINITY);
    if (seat === LEAD_SEAT && wasUnheard) book.leadEndedAt = undefined;
    before.push(pod);
    this.disturb();
  }

  onExtended(): void {
    this.#world.reached.add("extended group");
  }

  onStarted(pod: Pod): void {
    const { book, seat, name } = this.#find(pod.taskId);
    const last = this.#lastStarted.get(name);
    this.#lastStarted.set(name, pod);
    if (!book.isResumed || book.pods[seat]?.length !== 1 || last?.round === undefined) return;
    const { saved, startedAt = 0, result } = last.round;
    const step = pod.round?.step ?? 0;
    if (step > 0 && seat !== LEAD_SEAT) this.#world.reached.add("resumed replica");
    const isOwed = result?.statement.outcome === "Stopped" && last.site.silentAt < startedAt;
    if (isOwed && step < (saved?.step ?? 0) && last.stopped?.why?.reason === "requested")
      this.#world.fail("the newest saved work is found", `${name} had saved step ${saved?.step}.`);
  }

  onSaved(): void {
    // The pod itself knows its last save.
  }

  onEnded(pod: Pod, outcome: Outcome): void {
    const { book, seat } = this.#find(pod.taskId);
    const isGivenUp = outcome === "Stopped" && pod.stopped?.why === undefined;
    if (seat === LEAD_SEAT && hasEndedForGood(pod) && !isGivenUp && book.pods[seat]?.at(-1) === pod)
      book.leadEndedAt ??= this.#world.now;
  }

  /** Called when a launch has failed for good in a process that is still alive. */
  onLaunchFailed(book: Book): void {
    const paid = book.pods.flat().filter((pod) => this.#isPaid(pod));
    if (book.pods.some((pods) => pods.length > 0)) this.#world.reached.add("failed launch");
    const kept = paid.find(({ taskId }) => {
      const record = this.#membersOf(book).find(({ run }) => run?.taskId === taskId);
      return record === undefined || stopRequestOf(record) === undefined;
    });
    if (kept) this.#world.fail("a group starts whole", `Nobody stops ${short(kept.taskId)}.`);
  }

  /** The process may crash when it has stopped only some members. */
  onUserStops(): void {
    for (const book of this.books.values()) book.mayFallShort = true;
  }

  disturb(): void {
    this.#disturbedAt = this.#world.now;
  }

  /** `isSupervised` is true if a process that follows the newest group is alive. */
  check(isSupervised: boolean): void {
    const isTroubled = this.#providers.some(
      ({ state, isBusy, drainAt }) => state !== "up" || isBusy || drainAt,
    );
    if (isTroubled || !isSupervised || this.#world.now < this.#chain.outageUntil) this.disturb();
    for (const book of this.books.values()) {
      const cost = this.costOf(book);
      if (book.budget !== undefined && cost > book.budget)
        this.#world.fail("nothing is paid beyond the limits shown", `${cost} exceeds ${book.budget}.`);
      this.#requireFollowed(book);
      if (this.#world.now > this.#disturbedAt + RECOVERY_SECONDS) this.#requireWhole(book);
    }
  }

  /** Called once all processes have exited. */
  requireSettled(): void {
    for (const book of this.books.values()) {
      const members = this.#membersOf(book);
      const isLaunched = book.pods[LEAD_SEAT]?.some(({ round }) => round?.startedAt !== undefined);
      // A failed launch stops the replicas itself.
      const hasCause = members.slice(1).some(({ end }) => end?.kind === "member-ended");
      if (members[LEAD_SEAT]?.end?.kind === "member-ended" && isLaunched && !hasCause && !book.mayFallShort)
        this.#world.fail("a group stays whole", `Its members are ${members.map(({ end }) => end?.kind)}.`);
      const paid = book.pods.flat().find((pod) => this.#isPaid(pod));
      if (paid) this.#world.fail("billing ends with the lead", `${short(paid.taskId)} is still paid.`);
    }
  }

  /** A node that knows the lead's lease ends at once, and any other when it has waited for the lead in vain. */
  #requireFollowed({ pods, leadEndedAt }: Book): void {
    const lead = pods[LEAD_SEAT]?.at(-1);
    if (lead === undefined || leadEndedAt === undefined) return;
    for (const pod of pods.slice(1).flat()) {
      const isTold =
        pod.members.some(({ taskId }) => taskId === lead.taskId) && lead.site.silentAt < leadEndedAt;
      const since = Math.max(leadEndedAt, pod.site.silentAt, pod.lease?.orderedAt ?? 0);
      if (this.#isPaid(pod) && this.#world.now > since + FOLLOW_SECONDS + (isTold ? 0 : LEAD_TIMEOUT_SECONDS))
        this.#world.fail("billing ends with the lead", `${short(pod.taskId)} is still paid.`);
    }
  }

  /** While the lead works, each role has its minimum, and each node knows where the others are. */
  #requireWhole(book: Book): void {
    const seated = book.pods.flatMap((pods, seat) =>
      pods.flatMap((pod) => (pod.isWorking ? { pod, seat } : [])),
    );
    const lead = seated.find(({ seat }) => seat === LEAD_SEAT)?.pod;
    if (lead === undefined || lead.stopped !== undefined) return;
    const { startedAt = 0, spec } = lead.round ?? {};
    const limit = startedAt + (spec?.duration ?? 0) + (lead.lease?.extendedSeconds ?? 0);
    const isEnding = this.#world.now > limit - START_SPREAD_SECONDS;
    if (seated.length < book.required.length && !isEnding && !book.mayFallShort)
      this.#world.fail("a group stays whole", `Only ${seated.map(({ seat }) => book.names[seat])} works.`);
    for (const { pod, seat } of seated) {
      const unknown = seated.find(
        (other) => other.pod !== pod && !pod.members.some(({ taskId }) => taskId === other.pod.taskId),
      );
      if (unknown)
        this.#world.fail("a group stays whole", `${book.names[seat]} misses ${book.names[unknown.seat]}.`);
    }
  }

  #isPaid({ lease }: Pod): boolean {
    return lease !== undefined && this.#chain.isPaid(lease);
  }

  #membersOf({ leadId }: Book): RunRecord[] {
    const members = this.#machine.allRecords().filter(({ trial }) => trial?.sweepId === leadId);
    return members.sort((one, other) => (one.trial?.number ?? 0) - (other.trial?.number ?? 0));
  }

  #find(taskId: Hex): { readonly book: Book; readonly seat: number; readonly name: string } {
    const all = this.#providers.flatMap(({ groups }) => [...groups]);
    const [, { id, seat }] = all.find(([pod]) => pod.taskId === taskId) as (typeof all)[number];
    const book = this.books.get(id) as Book;
    return { book, seat, name: book.names[seat] ?? "" };
  }
}
