/**
 * The control plane for runs that span several providers. The consumer gives each node a list of "members": the leases of
 * the same run at the other providers. The daemon verifies on the chain that the same consumer pays for each member, asks
 * the member's node for its connection details, and passes them to the agents in the local pods and to the mesh relay. The
 * workers' traffic flows through that relay, a separate process (see relay.ts).
 */

import { isDeepStrictEqual } from "node:util";
import {
  type AnswerOf,
  DekuperError,
  isAbsent,
  type LeaseRef,
  type Member,
  type RequestOf,
  ranksOfSite,
  type SiteLink,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { leaseName } from "../../base/lease-name.ts";
import { errorFields, type OracleLog } from "../../base/log.ts";
import type { ActiveLease, ChainLease } from "../../chain/leases.ts";
import type { ClusterDriver, LeaseObservation } from "../../cluster/driver.ts";
import type { LeaseJournal, LeaseRecord } from "../../storage/journal/leases.ts";
import type { Caller } from "../peer.ts";
import type { ConnectionCache } from "./connection-cache.ts";
import type { MeshKeys } from "./keys.ts";
import type { MeshRelay } from "./relay.ts";
import { hasQuorum, type SiteState } from "./sites.ts";

/** Asks another node how to reach the workers of its lease. */
export type RequestConnectionDetails = (
  node: Address,
  request: RequestOf<"link">,
  signal: AbortSignal,
) => Promise<AnswerOf<"link">>;

export interface MeshDeps {
  readonly journal: Pick<LeaseJournal, "find">;
  readonly driver: Pick<ClusterDriver, "connect">;
  readonly relay: Pick<MeshRelay, "set" | "close">;
  readonly keys: MeshKeys;
  readonly connections: ConnectionCache;
  /** Reads the current state of another node's lease from the chain. */
  readonly readLease: (node: Address, lease: LeaseRef) => Promise<ChainLease>;
  /** Returns the addresses at which other nodes can reach this node's mesh relay. */
  readonly addresses: () => readonly string[];
  readonly ask: RequestConnectionDetails;
  /** Returns the seconds since a lease last wrote to its log, if known. */
  readonly silenceOf?: (record: LeaseRecord) => number | undefined;
  /** Returns the chain's time, in Unix seconds. */
  readonly now: () => number;
  /** Called when a lease may be able to start. */
  readonly onChange: () => void;
  readonly log: OracleLog;
}

/** How often to recheck another provider of the run, whose lease may have ended or whose relay may have a new address. */
const PEER_RECHECK_SECONDS = 30;
const REQUEST_TIMEOUT_MS = 15_000;
/** How long to wait after a failure before trying again. */
const RETRY_SECONDS = 2;
/**
 * How long to wait for all other providers to answer before connecting to only some, for example after this daemon
 * restarts. Waiting is better at first, because the agents immediately fail any connection to a provider they do not know.
 */
const WAIT_FOR_PEERS_SECONDS = 15;

interface MeshPeer {
  readonly member: Member;
  /** The peer's relay addresses, token and public key. Undefined until its node has answered. */
  route?: Omit<AnswerOf<"link">, "hasFinished" | "silentSeconds">;
  /** Whether the peer's lease was being paid for at the last chain read. */
  isPaid?: boolean | undefined;
  hasFinished?: boolean;
  /** When to check this peer next, in Unix seconds. */
  dueAt: number;
}

interface LeaseMeshState {
  /** When this daemon first saw the lease, in Unix seconds. */
  readonly since: number;
  readonly neighbours: Map<number, MeshPeer>;
  /** A fingerprint of the pods and peers that were last connected, used to detect changes. */
  connected?: string;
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

  constructor(deps: MeshDeps) {
    this.deps = deps;
  }

  /** Reconciles an ordered lease's connections in the background. Call it regularly, with the latest `terms` from the chain. */
  consider(
    record: LeaseRecord,
    seen: LeaseObservation | undefined,
    terms: ActiveLease | undefined,
    signal: AbortSignal,
  ): void {
    if (record.envelope.providers === undefined || terms === undefined) return;
    const name = leaseName(record);
    if (!this.isOpen(record, terms)) {
      if (this.entries.delete(name)) this.close(name);
      return;
    }
    const entry: LeaseMeshState = this.entries.get(name) ?? {
      since: this.deps.now(),
      neighbours: new Map(),
      pausedUntil: 0,
    };
    this.entries.set(name, entry);
    this.count(entry, record);
    if (seen === undefined || record.members === undefined || this.deps.now() < entry.pausedUntil) return;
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
   * attempt every peer with a paid lease must also be reachable.
   */
  isReady(record: LeaseRecord, seen: LeaseObservation | undefined): boolean {
    const { envelope, attempt } = record;
    if (envelope.providers === undefined) return true;
    const entry = this.entries.get(leaseName(record));
    if (entry === undefined || seen === undefined || entry.connected !== topologyFingerprint(seen, entry))
      return false;
    return (
      attempt > 1 || (entry.cutOffAt === undefined && !this.statesOf(entry, record).includes("unreachable"))
    );
  }

  /** If a lease can reach too few of the run's other providers to continue, returns when that began, in Unix seconds. */
  cutOffAt(lease: LeaseRef): number | undefined {
    return this.entries.get(leaseName(lease))?.cutOffAt;
  }

  statusOf(record: LeaseRef): readonly SiteLink[] {
    return this.deps.connections.of(leaseName(record));
  }

  /** Gives a lease's connection details to another node of the same run. Throws `NOT_ALLOWED` for any other caller. */
  async link({ from, ...lease }: RequestOf<"link">, { node }: Caller): Promise<AnswerOf<"link">> {
    const { journal, keys, addresses } = this.deps;
    const record = journal.find(lease);
    const member = record?.members?.find(
      (other) => other.node === node && other.taskId === from.taskId && other.index === from.index,
    );
    if (record === undefined || member === undefined || !(await this.isPaid(record, member)))
      throw new DekuperError(
        "NOT_ALLOWED",
        `${node} has no lease of the same run as ${leaseName(lease)}, or this node does not know it yet.`,
      );
    const silentSeconds = this.deps.silenceOf?.(record);
    return {
      key: keys.publicKeyOf(lease),
      door: [...addresses()],
      token: keys.relayTokenOf(lease, member),
      hasFinished: record.result?.statement.outcome === "Success",
      ...(silentSeconds === undefined ? {} : { silentSeconds }),
    };
  }

  /** Asks another provider how many seconds its log has been silent. Undefined if it does not know or runs an older release. */
  async silenceAt(lease: LeaseRef, member: Member, signal: AbortSignal): Promise<number | undefined> {
    return (await this.ask(lease, member, signal)).silentSeconds;
  }

  /** Discards the connection statistics of a lease that has ended. */
  forget(lease: LeaseRef): void {
    this.deps.connections.forget(leaseName(lease));
  }

  async settled(): Promise<void> {
    await Promise.all([...this.entries.values()].map(({ busy }) => busy));
  }

  private ask(
    lease: LeaseRef,
    { node, taskId, index }: Member,
    signal: AbortSignal,
  ): ReturnType<RequestConnectionDetails> {
    const from = { taskId: lease.taskId, index: lease.index };
    return this.deps.ask(
      node,
      { taskId, index, from },
      AbortSignal.any([signal, AbortSignal.timeout(REQUEST_TIMEOUT_MS)]),
    );
  }

  private close(name: string): void {
    this.deps.relay.close(name);
    this.deps.connections.note(name, []);
  }

  private isOpen({ result, left }: LeaseRecord, { endsAt }: ActiveLease): boolean {
    return result === undefined && left === undefined && this.deps.now() < endsAt;
  }

  /** Checks that this lease's consumer is also paying for the member's lease. Undefined if that is not on the chain yet. */
  private async isPaid({ consumer }: LeaseRecord, member: Member): Promise<boolean | undefined> {
    const lease = await this.deps.readLease(member.node, member);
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
    const due = neighbours.filter(({ dueAt }) => this.deps.now() >= dueAt);
    const asked = await Promise.allSettled(due.map((neighbour) => this.meet(record, neighbour, signal)));
    const isWhole = neighbours.every(({ route }) => route !== undefined);
    if (isWhole || this.deps.now() >= entry.since + WAIT_FOR_PEERS_SECONDS)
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
    const { providers = 1 } = envelope;
    const pods = topologyFingerprint(seen, entry);
    if (entry.connected === pods || !seen.workers.some((worker) => !isAbsent(worker))) return;
    const run = { workers: envelope.workers * providers, providers };
    const far = [...entry.neighbours.values()].flatMap(({ member, route, isPaid }) => {
      const own = keys.relayTokenOf(record, member);
      return route ? [{ ...member, ...route, own, isPaid, ranks: ranksOfSite(run, member.site) }] : [];
    });
    const token = keys.podTokenOf(record);
    const agents = await driver.connect(
      { taskId, index },
      {
        ranks: ranksOfSite(run, site),
        workers: run.workers,
        key: keys.seedOf(record),
        token,
        far,
      },
      signal,
    );
    relay.set(leaseName(record), {
      pods: Object.fromEntries([...agents].map(([rank, address]) => [rank, { address, token }])),
      // Only the relay drops a peer that has ended. The agents keep it so that the task can still read its last bytes.
      far: far.flatMap(({ isPaid, site, door, token, own, ranks }) =>
        isPaid ? [{ site, door, token, own, ranks }] : [],
      ),
    });
    entry.connected = pods;
    onChange();
  }
}

/** Returns a string that changes whenever the lease's pods or peers change. */
function topologyFingerprint(
  { workers }: Pick<LeaseObservation, "workers">,
  { neighbours }: LeaseMeshState,
): string {
  const ways = [...neighbours.values()].map(({ member, route, isPaid }) => [member.site, route, isPaid]);
  return JSON.stringify([workers.map(({ podUid, state }) => (isAbsent({ state }) ? "" : podUid)), ways]);
}
