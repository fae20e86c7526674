/**
 * Plays groups with roles that compete at several workstations, with the daemon's `Tickets` and the SDK's `GangTicket`. A
 * stream of single runs keeps the lab busy until the last group has started, so only reservations get a group its machines.
 */

import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { envelopeOf, type RequestOf } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { PendingOffer } from "../../../../packages/client/src/lease/order/capacity-watch.ts";
import { GangTicket } from "../../../../packages/client/src/lease/order/gang-ticket.ts";
import { QueueTicket, type Ticket } from "../../../../packages/client/src/lease/order/queue-ticket.ts";
import { MARKET_REFRESH_SECONDS } from "../../../../packages/client/src/run/paused-searches.ts";
import { aTaskSpec } from "../../task-spec.ts";
import { type Job, need, Workstation } from "./workstation.ts";

export const TICK_SECONDS = 20;

export interface Replica extends Job {
  readonly ticket: Hex;
  /** The workstations that have its GPU model. */
  readonly nodes: readonly Workstation[];
  /** It may end before its time limit. */
  readonly runsFor: number;
}

/** A group, or a single run. */
export interface Submission {
  readonly replicas: readonly Replica[];
  readonly client: Ticket;
  searchedAt?: number;
  /** The workstations that have prepared the first replicas. */
  prepared?: Workstation[] | undefined;
  startedAt?: number;
  /** How often a launch was given up after a replica had been prepared. */
  falseStarts: number;
}

export type ReplicaWish = Pick<Job, "gpus"> & { readonly at?: readonly number[] };

export class GangLab {
  readonly nodes: readonly Workstation[];
  readonly waiting: Submission[] = [];
  now = 1_000_000;
  #jobs = 0;
  #state: number;

  constructor(gpus: readonly number[], seed = 1) {
    this.nodes = gpus.map((count) => new Workstation(count));
    this.#state = Math.imul(seed, 0x9e3779b1);
  }

  below(limit: number): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    const mixed = Math.imul(this.#state ^ (this.#state >>> 15), this.#state | 1);
    return ((mixed ^ (mixed >>> 14)) >>> 0) % limit;
  }

  submit(member: Address, seconds: number, wishes: readonly ReplicaWish[], runsFor = seconds): Submission {
    const replicas = wishes.map(({ gpus, at }): Replica => {
      const name = `0x${++this.#jobs}` as const;
      const nodes = this.nodes.filter((node, index) => node.gpus >= gpus && (at?.includes(index) ?? true));
      return { name, ticket: name, member, gpus, seconds, runsFor, nodes };
    });
    const Kind = replicas.length > 1 ? GangTicket : QueueTicket;
    const client = new Kind(this.#linksOf(replicas), `0x${this.#jobs - replicas.length + 1}`, this.#jobs);
    this.waiting.push({ replicas, client, falseStarts: 0 });
    return this.waiting.at(-1) as Submission;
  }

  async pass(seconds: number): Promise<void> {
    for (const end = this.now + seconds; this.now < end;) await this.tick();
  }

  async tick(): Promise<void> {
    this.now += TICK_SECONDS;
    for (const node of this.nodes) {
      node.now = this.now;
      for (const { name, job, endsAt } of node.running)
        if (this.now >= endsAt - job.seconds + (job as Replica).runsFor) node.leases.delete(name);
      assert.ok(node.running.reduce((sum, { job }) => sum + job.gpus, 0) <= node.gpus, "GPUs are sold twice");
    }
    // Whoever asks first must not gain anything by it.
    for (const due = [...this.waiting]; due.length > 0;)
      await this.#act(due.splice(this.below(due.length), 1)[0] as Submission);
  }

  /** Follows the supervisor. It prepares one replica in each tick, so that the others' requests come in between. */
  async #act(run: Submission): Promise<void> {
    const { client, replicas, searchedAt = 0 } = run;
    client.poll(this.now);
    await setImmediate();
    if (run.prepared === undefined) {
      if (!client.hasNews && this.now < searchedAt + MARKET_REFRESH_SECONDS) return;
      if (replicas.some((replica) => this.#offersFor(run, replica).length === 0)) return this.#join(run);
      run.prepared = [];
    }
    const next = replicas[run.prepared.length];
    const node = next && this.#offersFor(run, next)[0];
    if (next && node) {
      this.#ticketOf(run, next).choose({ node: this.#addressOf(node), hasQueue: true });
      await setImmediate();
      run.prepared.push(node);
    }
    if ((next && !node) || !run.prepared.every((at, seat) => at.prepare(replicas[seat] as Replica))) {
      for (const [seat, at] of run.prepared.entries()) at.leases.delete(replicas[seat]?.name ?? "");
      run.falseStarts++;
      return this.#join(run);
    }
    if (run.prepared.length < replicas.length) return;
    for (const [seat, at] of run.prepared.entries()) assert.ok(at.start(replicas[seat] as Replica));
    run.startedAt = this.now;
    this.waiting.splice(this.waiting.indexOf(run), 1);
    await client.leave();
  }

  #ticketOf(
    { client }: Submission,
    { ticket }: Replica,
  ): Pick<Ticket, "choose"> & { turns?: readonly Address[] } {
    return client instanceof GangTicket ? client.of(ticket) : client;
  }

  #offersFor(run: Submission, replica: Replica): Workstation[] {
    const { ticket, gpus, seconds, nodes } = replica;
    const { turns = [] } = this.#ticketOf(run, replica);
    const isHome = (node: Workstation) => Number(turns.includes(this.#addressOf(node)));
    return nodes
      .filter((node) => node.tickets.placeOf(node.facts(), { ticket, demand: need(gpus), seconds }).isTurn)
      .sort((one, other) => isHome(other) - isHome(one));
  }

  async #join(run: Submission): Promise<void> {
    const pending = run.replicas.flatMap((replica): PendingOffer[] => {
      this.#ticketOf(run, replica);
      const request = { ticket: replica.ticket, envelope: envelopeOf(aTaskSpec({}, { gpus: replica.gpus })) };
      return replica.nodes.map((node) => ({ node: this.#addressOf(node), request, turnsNeeded: 1 }));
    });
    [run.prepared, run.searchedAt] = [undefined, this.now];
    await run.client.join(pending, this.now);
  }

  #addressOf(node: Workstation): Address {
    return `0x${this.nodes.indexOf(node)}`;
  }

  #linksOf(replicas: readonly Replica[]): never {
    const ask = async (address: Address, kind: string, request: RequestOf<"wait"> & RequestOf<"leave">) => {
      const node = this.nodes[Number(address)] as Workstation;
      const {
        member,
        gpus,
        seconds,
        ticket: id,
      } = replicas.find(({ ticket }) => ticket === request.ticket) as Replica;
      if (kind === "leave") return node.tickets.leave(member, id, request.keepsPlace);
      const { group, notBefore, isStandby: isPaused } = request;
      const ticket = {
        id,
        consumer: member,
        member,
        demand: need(gpus),
        seconds,
        duration: seconds,
        group,
        isPaused,
      };
      node.tickets.renew(ticket, this.now, notBefore);
      const place = node.tickets.places(node.facts()).find(({ ticket }) => ticket.id === id);
      return isPaused ? { ...place, ...node.tickets.standbyOf(node.facts(), ticket) } : place;
    };
    return { ask } as never;
  }
}

const MAX_RUN_SECONDS = 1_800;

/** Returns replicas that fit the lab together, often in only one way, and in an order that gives no hint of it. */
function aFittingGroup(lab: GangLab): ReplicaWish[] {
  const free = lab.nodes.map(({ gpus }) => gpus);
  const wishes: ReplicaWish[] = [];
  for (const size = 2 + lab.below(4); wishes.length < size && free.some(Boolean);) {
    const home = lab.below(free.length);
    const gpus = Math.min(free[home] ?? 0, 1 + lab.below(8));
    if (gpus === 0) continue;
    free[home] = (free[home] ?? 0) - gpus;
    const at = [...free.keys()].filter((index) => index === home || lab.below(4) > 0);
    wishes.splice(lab.below(wishes.length + 1), 0, { gpus, at });
  }
  return wishes;
}

/** Plays one history until all groups have started, and returns them. */
export async function playGangs(seed: number): Promise<Submission[]> {
  const sizes = [
    [4, 4],
    [2, 4, 8],
    [1, 2, 2, 4],
    [8, 8, 8],
    [4, 4, 2],
  ];
  const lab = new GangLab(sizes[seed % sizes.length] ?? [], seed);
  const aDuration = () => 300 + lab.below(MAX_RUN_SECONDS - 300);
  const submit = (member: Address, wishes: readonly ReplicaWish[], seconds = aDuration()) =>
    lab.submit(member, seconds, wishes, lab.below(2) === 0 ? seconds : 60 + lab.below(seconds - 60));
  const groups: Submission[] = [];
  const wanted = 2 + lab.below(3);
  // Each group may have to wait for the single runs that are going, for those of its own turn, and for the groups before it.
  const deadline = lab.now + 3 * (wanted + 1) * MAX_RUN_SECONDS;
  try {
    for (let ticks = 0; groups.length < wanted || groups.some(({ startedAt }) => !startedAt); ticks++) {
      assert.ok(lab.now < deadline, "a group does not start");
      if (lab.waiting.filter(({ replicas }) => replicas.length === 1).length < 3)
        submit(lab.below(2) === 0 ? "0xe" : "0xf", [{ gpus: 1 + lab.below(2) }]);
      if (ticks > 5 && groups.length < wanted && lab.below(3) === 0)
        groups.push(submit(`0x${lab.below(3)}`, aFittingGroup(lab)));
      if (lab.below(100) === 0) lab.nodes[lab.below(lab.nodes.length)]?.restart();
      await lab.tick();
    }
    for (const node of lab.nodes)
      assert.ok(
        !node.tickets.places(node.facts()).some(({ ticket }) => ticket.group),
        "tickets are left behind",
      );
  } catch (cause) {
    throw new Error(`Seed ${seed} fails at ${lab.now}. SEEDS=${seed} repeats it.`, { cause });
  }
  return groups;
}
