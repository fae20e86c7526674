/**
 * The control plane for runs that span several providers. The consumer gives each node a list of "members": the leases of
 * the same run at the other providers. The daemon verifies on the chain that the same consumer pays for each member, asks
 * the member's node for its connection details, and passes them to the agents in the local pods and to the mesh relay. The
 * workers' traffic flows through that relay, a separate process (see relay.ts).
 *
 * The replicas of a task with roles use the same mesh, with a seat for each site. They wait for nobody: see group-watch.ts.
 */

import { isDeepStrictEqual } from "node:util";
import {
  type AnswerOf,
  DekuperError,
  isAbsent,
  type LeaseRef,
  type Member,
  type RequestOf,
  ranksOfSeat,
  ranksOfSite,
  type SiteLink,
  workersOfSeats,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { leaseName } from "../../base/lease-name.ts";
import { errorFields, type OracleLog } from "../../base/log.ts";
import type { ActiveLease } from "../../chain/leases.ts";
import type { ClusterDriver, LeaseObservation } from "../../cluster/driver.ts";
import type { LeadStopCause, LeaseJournal, LeaseRecord } from "../../storage/journal/leases.ts";
import type { Caller } from "../peer.ts";
import type { ConnectionCache } from "./connection-cache.ts";
import { GroupWatch } from "./group-watch.ts";
import type { MeshKeys } from "./keys.ts";
import { type LinkRequestDeps, LinkRequests } from "./link-requests.ts";
import { type MeshPeer, PEER_RECHECK_SECONDS, RETRY_SECONDS } from "./mesh-peer.ts";
import type { MeshRelay } from "./relay.ts";
import { replicaEndOf } from "./replica-end.ts";
import { hasQuorum, type SiteState } from "./sites.ts";

export interface MeshDeps extends LinkRequestDeps {
  /** This node's address. */
  readonly node: Address;
  readonly journal: Pick<LeaseJournal, "find" | "recordLeadMissing">;
  readonly driver: Pick<ClusterDriver, "connect">;
  readonly relay: Pick<MeshRelay, "set" | "close">;
  readonly keys: MeshKeys;
  readonly connections: ConnectionCache;
  /** Returns the addresses at which other nodes can reach this node's mesh relay. */
  readonly addresses: () => readonly string[];
  /** Returns for how long a lease has been silent, and without progress. */
  readonly progressOf?: (record: LeaseRecord) => Pick<AnswerOf<"link">, "silentSeconds" | "standstill">;
  /** Returns the chain's time, in Unix seconds. */
  readonly now: () => number;
  /** Called when a lease may be able to start. */
  readonly onChange: () => void;
  readonly log: OracleLog;
}

/**
 * How long to wait for all other providers to answer before connecting to only some, for example after this daemon
 * restarts. Waiting is better at first, because the agents immediately fail any connection to a provider they do not know.
 */
const WAIT_FOR_PEERS_SECONDS = 15;

type NodeLease = Omit<Member, "site">;

interface LeaseMeshState {
  /** When this daemon first saw the lease, in Unix seconds. */
  readonly since: number;
  readonly neighbours: Map<number, MeshPeer>;
  /** Set for a replica of a role. It keeps `neighbours` up to date. */
  readonly group?: GroupWatch;
  /** Fingerprints of the pods and peers that were last connected, used to detect changes. */
  connected?: { readonly pods: string; readonly peers: string };
  /** When the number of reachable providers fell below the minimum, in Unix seconds. */
  cutOffAt?: number | undefined;
  busy?: Promise<void> | undefined;
  /** After a failure, nothing is retried before this time, in Unix seconds. */
  pausedUntil: number;
}

/**
 * Connects the workers of each lease to those at the run's other providers. Nodes exchange their relay addresses and their
 * workers' public keys over libp2p, which authenticates each node's chain address.
 */
export class MeshService {
  private readonly deps: MeshDeps;
  private readonly entries = new Map<string, LeaseMeshState>();
  private readonly requests: LinkRequests;

  constructor(deps: MeshDeps) {
    this.deps = deps;
    this.requests = new LinkRequests(deps);
  }

  /** Reconciles an ordered lease's connections in the background. Call it regularly, with the latest `terms` from the chain. */
  consider(
    record: LeaseRecord,
    seen: LeaseObservation | undefined,
    terms: ActiveLease | undefined,
    signal: AbortSignal,
  ): void {
    if ((record.envelope.providers ?? record.envelope.group) === undefined || terms === undefined) return;
    const name = leaseName(record);
    if (!this.isOpen(record, terms)) {
      if (this.entries.delete(name)) this.close(name);
      return;
    }
    const entry = this.entries.get(name) ?? this.open(record);
    this.entries.set(name, entry);
    if (entry.group) entry.group.consider(record, signal);
    else this.count(entry, record);
    const hasMembers = (entry.group ?? record.members) !== undefined;
    if (seen === undefined || !hasMembers || this.deps.now() < entry.pausedUntil) return;
    entry.busy ??= this.tend(entry, record, seen, signal)
      .catch((error: unknown) => {
        entry.pausedUntil = this.deps.now() + RETRY_SECONDS;
        if (!signal.aborted) this.deps.log.warn({ lease: name, error: errorFields(error) }, "not-linked");
      })
      .finally(() => {
        entry.busy = undefined;
      });
  }

  /**
   * Returns true if a lease's commands can start. Its workers must have the current list of peers, and for the first
   * attempt every peer with a paid lease must also be reachable. A replica's workers only need to know their group.
   */
  isReady(record: LeaseRecord, seen: LeaseObservation | undefined): boolean {
    const { envelope, attempt } = record;
    if ((envelope.providers ?? envelope.group) === undefined) return true;
    const entry = this.entries.get(leaseName(record));
    if (entry === undefined || seen === undefined) return false;
    const current = topologyFingerprint(seen, entry);
    if (entry.group) return entry.connected?.pods === current.pods;
    if (!isDeepStrictEqual(entry.connected, current)) return false;
    return (
      attempt > 1 || (entry.cutOffAt === undefined && !this.statesOf(entry, record).includes("unreachable"))
    );
  }

  /** If a lease can reach too few of the run's other providers to continue, returns when that began, in Unix seconds. */
  cutOffAt(lease: LeaseRef): number | undefined {
    return this.entries.get(leaseName(lease))?.cutOffAt;
  }

  /** Tells whether so many of the run's other leases have ended that only a replacement could let this one start. */
  isStranded(record: LeaseRecord): boolean {
    const entry = this.entries.get(leaseName(record));
    if (entry === undefined || entry.group) return false;
    const { providers = 1, minProviders = providers } = record.envelope;
    const left = this.statesOf(entry, record).filter((state) => state !== "gone");
    return left.length < Math.min(providers, minProviders);
  }

  /** Returns why a replica must stop because of its group's lead, if it must. */
  leadCause(lease: LeaseRef): LeadStopCause | undefined {
    return this.entries.get(leaseName(lease))?.group?.leadCause();
  }

  statusOf(record: LeaseRef): readonly SiteLink[] {
    return this.deps.connections.of(leaseName(record));
  }

  /**
   * Gives a lease's connection details to another node of the same run. Throws `NOT_ALLOWED` for any other caller. A replica
   * that has ended answers all replicas of its group, because their consumer may have died before it could name them.
   */
  async link({ from, group, ...lease }: RequestOf<"link">, { node }: Caller): Promise<AnswerOf<"link">> {
    const { journal, keys, addresses } = this.deps;
    const record = journal.find(lease);
    const member = record?.members?.find(
      (other) =>
        other.node === node &&
        other.taskId === from.taskId &&
        other.index === from.index &&
        other.site === (group?.seat ?? other.site),
    );
    const end = record?.envelope.group && replicaEndOf(record);
    const caller = member ?? (end && node && { node, ...from });
    const isSameGroup = record !== undefined && record.envelope.group?.id === group?.id;
    if (!isSameGroup || caller === undefined || !(await this.isCallerPaid(record, caller)))
      throw new DekuperError(
        "NOT_ALLOWED",
        `${node} has no lease of the same run as ${leaseName(lease)}, or this node does not know it yet.`,
      );
    if (member !== undefined) this.entries.get(leaseName(lease))?.group?.heardFrom(member);
    const { silentSeconds, standstill } = this.deps.progressOf?.(record) ?? {};
    return {
      key: keys.publicKeyOf(lease),
      door: [...addresses()],
      token: keys.relayTokenOf(lease, caller),
      hasFinished: ["Success", "Diverged"].includes(record.result?.statement.outcome ?? ""),
      ...(silentSeconds === undefined ? {} : { silentSeconds }),
      ...(standstill && { standstill }),
      ...(end && { end }),
    };
  }

  /** Discards the connection statistics of a lease that has ended. */
  forget(lease: LeaseRef): void {
    this.deps.connections.forget(leaseName(lease));
  }

  async settled(): Promise<void> {
    await Promise.all([...this.entries.values()].flatMap(({ busy, group }) => [busy, group?.settled()]));
  }

  private open(record: LeaseRecord): LeaseMeshState {
    const { journal, now, onChange, log } = this.deps;
    const entry = { since: now(), neighbours: new Map(), pausedUntil: 0 };
    if (record.envelope.group === undefined) return entry;
    const group = new GroupWatch(record.envelope.group.seats.length, {
      ask: (member, signal) => this.ask(record, member, signal),
      isPaid: (member) => this.isPaid(record, member),
      isUp: (seat) => this.isUp(record, seat),
      onLeadMissing: (since) => journal.recordLeadMissing(record, since),
      onFailure: ({ site }, error) =>
        log.warn({ lease: leaseName(record), seat: site, error: errorFields(error) }, "not-linked"),
      onChange,
      now,
    });
    return { ...entry, group, neighbours: group.peers };
  }

  /** Asks another provider of the run or group about its lease. */
  ask(record: LeaseRecord, { node, taskId, index }: Member, signal: AbortSignal): Promise<AnswerOf<"link">> {
    const { group } = record.envelope;
    const from = { taskId: record.taskId, index: record.index };
    const request = { taskId, index, from, ...(group && { group: { id: group.id, seat: group.seat } }) };
    return node === this.deps.node
      ? this.link(request, { node, signal })
      : this.requests.ask(node, request, signal);
  }

  private close(name: string): void {
    this.deps.relay.close(name);
    this.deps.connections.note(name, []);
  }

  private isOpen({ result, left }: LeaseRecord, { endsAt }: ActiveLease): boolean {
    return result === undefined && left === undefined && this.deps.now() < endsAt;
  }

  /** A lead is asked every few seconds by each replica, so it relies on its own regular reads of the chain. */
  private async isCallerPaid(record: LeaseRecord, caller: NodeLease): Promise<boolean | undefined> {
    const peers = this.entries.get(leaseName(record))?.group?.peers.values() ?? [];
    const isKnown = [...peers].some(({ member, isPaid }) => isPaid && isDeepStrictEqual(member, caller));
    return isKnown || this.isPaid(record, caller);
  }

  /** Checks that this lease's consumer is also paying for the member's lease. Undefined if that is not on the chain yet. */
  private async isPaid({ consumer }: LeaseRecord, member: NodeLease): Promise<boolean | undefined> {
    const lease = await this.requests.readLease(member.node, member);
    if (lease.kind === "unknown" || lease.kind === "absent") return undefined;
    return lease.kind === "hired" && lease.consumer === consumer && this.deps.now() < lease.endsAt;
  }

  /** Updates the peers from the consumer's member list, and records whether enough of them are reachable. */
  private count(entry: LeaseMeshState, record: LeaseRecord): void {
    for (const member of record.members ?? []) {
      if (isDeepStrictEqual(entry.neighbours.get(member.site)?.member, member)) continue;
      entry.neighbours.set(member.site, { member, dueAt: 0 });
      entry.cutOffAt = undefined; // a new member gets the full grace period
    }
    const { providers = 1, minProviders = providers } = record.envelope;
    if (hasQuorum(this.statesOf(entry, record), Math.min(providers, minProviders)))
      entry.cutOffAt = undefined;
    else entry.cutOffAt ??= this.deps.now();
  }

  private statesOf({ neighbours }: LeaseMeshState, record: LeaseRecord): readonly SiteState[] {
    return Array.from({ length: record.envelope.providers ?? 1 }, (_, site) => {
      if (site === record.site || this.isUp(record, site)) return "linked";
      const { hasFinished, isPaid = true } = neighbours.get(site) ?? {};
      if (hasFinished) return "finished";
      return isPaid ? "unreachable" : "gone";
    });
  }

  private isUp(lease: LeaseRef, site: number): boolean {
    return this.statusOf(lease).some((link) => link.site === site && link.isUp);
  }

  private async tend(
    entry: LeaseMeshState,
    record: LeaseRecord,
    seen: LeaseObservation,
    signal: AbortSignal,
  ): Promise<void> {
    const neighbours = [...entry.neighbours.values()];
    const due = entry.group ? [] : neighbours.filter(({ dueAt }) => this.deps.now() >= dueAt);
    const asked = await Promise.allSettled(due.map((neighbour) => this.meet(record, neighbour, signal)));
    const isWhole = neighbours.every(({ route, end }) => (route ?? end) !== undefined);
    // A replica waits only after a restart of the daemon, when its running commands still know the others.
    const isUrgent = entry.group && (entry.connected !== undefined || !record.steps.has("started"));
    if (isWhole || isUrgent || this.deps.now() >= entry.since + WAIT_FOR_PEERS_SECONDS)
      await this.connect(entry, record, seen, signal);
    const failed = asked.find((one) => one.status === "rejected");
    if (failed !== undefined) throw failed.reason;
  }

  /** Checks that a peer is still being paid. If it is disconnected, asks its node how to connect and whether it has finished. */
  private async meet(record: LeaseRecord, neighbour: MeshPeer, signal: AbortSignal): Promise<void> {
    const { now } = this.deps;
    const { site } = neighbour.member;
    neighbour.isPaid = (await this.isPaid(record, neighbour.member)) ?? neighbour.isPaid;
    if (neighbour.isPaid === undefined) return;
    const isNew = neighbour.isPaid && neighbour.route === undefined;
    if (!isNew) neighbour.dueAt = now() + PEER_RECHECK_SECONDS;
    if (!isNew && (neighbour.hasFinished || this.isUp(record, site))) return;
    const { hasFinished, key, door, token } = await this.ask(record, neighbour.member, signal);
    neighbour.hasFinished = hasFinished;
    neighbour.dueAt = now() + PEER_RECHECK_SECONDS;
    if (neighbour.isPaid) neighbour.route = { key, door, token };
  }

  /** Sends the connection details of the known peers to the agents and the relay. */
  private async connect(
    entry: LeaseMeshState,
    record: LeaseRecord,
    seen: LeaseObservation,
    signal: AbortSignal,
  ): Promise<void> {
    const { driver, relay, keys, onChange } = this.deps;
    const { taskId, index, site = index, envelope } = record;
    const { providers = 1, group } = envelope;
    const current = topologyFingerprint(seen, entry);
    if (isDeepStrictEqual(entry.connected, current) || seen.workers.every(isAbsent)) return;
    const workers = group ? workersOfSeats(group.seats) : envelope.workers * providers;
    const ranksOf = (at: number) =>
      group ? ranksOfSeat(group, at) : ranksOfSite({ workers, providers }, at);
    const far = [...entry.neighbours.values()].flatMap(({ member, route, isPaid, end }) => {
      const own = keys.relayTokenOf(record, member);
      const hasEnded = !isPaid || end !== undefined;
      return route ? [{ ...member, ...route, own, isPaid, hasEnded, ranks: ranksOf(member.site) }] : [];
    });
    const token = keys.podTokenOf(record);
    const agents = await driver.connect(
      { taskId, index },
      {
        ranks: ranksOf(group?.seat ?? site),
        workers,
        key: keys.seedOf(record),
        token,
        far,
        group,
      },
      signal,
    );
    if (this.entries.get(leaseName(record)) !== entry) return; // the lease has ended meanwhile
    relay.set(leaseName(record), {
      pods: Object.fromEntries([...agents].map(([rank, address]) => [rank, { address, token }])),
      // Only the relay drops a peer that has ended. The agents keep it so that the task can still read its last bytes.
      far: far.flatMap(({ isPaid, node, site, door, token, own, ranks }) =>
        isPaid ? [{ site, door, token, own, ranks, ...(node === this.deps.node && { isLocal: true }) }] : [],
      ),
    });
    entry.connected = current;
    onChange();
  }
}

/** Returns two strings that change whenever the lease's pods or peers change. */
function topologyFingerprint(
  { workers }: Pick<LeaseObservation, "workers">,
  { neighbours }: LeaseMeshState,
): NonNullable<LeaseMeshState["connected"]> {
  const ways = [...neighbours.values()].map(({ member, route, isPaid, end }) => [
    member.site,
    route,
    isPaid,
    end,
  ]);
  const pods = workers.map(({ podUid, state }) => (isAbsent({ state }) ? "" : podUid));
  return { pods: JSON.stringify(pods), peers: JSON.stringify(ways) };
}
