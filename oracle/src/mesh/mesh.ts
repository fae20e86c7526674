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
import { type ChainLease, type HiredLease, leaseName } from "../chain/leases.ts";
import type { ClusterDriver, LeaseObservation } from "../cluster/driver.ts";
import type { LeaseJournal, LeaseRecord } from "../journal/leases.ts";
import type { Caller } from "../peer/peer.ts";
import { mayGoOn, type SiteState } from "../plan/sites.ts";
import { errorFields, type OracleLog } from "../service/log.ts";
import type { ConnectionCache } from "./connection-cache.ts";
import type { MeshKeys } from "./keys.ts";
import type { MeshRelay } from "./relay.ts";

/** Asks another node how to reach the workers of its lease. */
export type AskNode = (
  node: Address,
  request: RequestOf<"link">,
  signal: AbortSignal,
) => Promise<AnswerOf<"link">>;

export interface MeshDeps {
  readonly journal: Pick<LeaseJournal, "find">;
  readonly driver: Pick<ClusterDriver, "connect">;
  readonly door: Pick<MeshRelay, "set" | "close">;
  readonly keys: MeshKeys;
  readonly book: ConnectionCache;
  /** A lease of another node, as the chain has it now. */
  readonly readLease: (node: Address, lease: LeaseRef) => Promise<ChainLease>;
  /** Where others reach this node's door. */
  readonly addresses: () => readonly string[];
  readonly ask: AskNode;
  /** For how many seconds a lease's log has been silent, if that is known. */
  readonly silenceOf?: (record: LeaseRecord) => number | undefined;
  /** The chain's time, Unix seconds. */
  readonly now: () => number;
  /** Called when a lease may be able to start. */
  readonly onChange: () => void;
  readonly log: OracleLog;
}

/** Interval between checks of a member, whose lease may have ended and whose door may have moved. In seconds. */
const ASK_AGAIN_SECONDS = 30;
const ASK_MS = 15_000;
/** Pause after a failure, in seconds. */
const RETRY_SECONDS = 2;
/**
 * How long to wait for all members before connecting to some, in seconds. Connections to a member that the
 * agents do not know fail at once, as after a restart of this daemon.
 */
const PATIENCE_SECONDS = 15;

interface Neighbour {
  readonly member: Member;
  /** Missing until its node has answered. */
  way?: Omit<AnswerOf<"link">, "hasFinished" | "silentSeconds">;
  /** The newest that the chain has shown. */
  isPaid?: boolean | undefined;
  hasFinished?: boolean;
  /** The next look is due at this time, in Unix seconds. */
  dueAt: number;
}

interface Entry {
  /** When this daemon first saw the lease, in Unix seconds. */
  readonly since: number;
  readonly neighbours: Map<number, Neighbour>;
  /** The pods that know the current neighbours. */
  connected?: string;
  /** Since when too few members can be reached, in Unix seconds. */
  cutOffAt?: number | undefined;
  busy?: Promise<void> | undefined;
  /** Nothing happens before this time, in Unix seconds. */
  pausedUntil: number;
}

/**
 * Connects the workers of each lease with those of the run's other providers. The nodes tell each other over
 * libp2p, which proves their chain addresses, how to reach their doors, and which keys their workers have.
 */
export class MeshService {
  private readonly deps: MeshDeps;
  private readonly entries = new Map<string, Entry>();

  constructor(deps: MeshDeps) {
    this.deps = deps;
  }

  /** Does in the background what a hired lease's links need now. Call it regularly. `terms`: the newest that the chain showed. */
  consider(
    record: LeaseRecord,
    seen: LeaseObservation | undefined,
    terms: HiredLease | undefined,
    signal: AbortSignal,
  ): void {
    if (record.envelope.providers === undefined || terms === undefined) return;
    const name = leaseName(record);
    if (!this.isOpen(record, terms)) {
      if (this.entries.delete(name)) this.close(name);
      return;
    }
    const entry: Entry = this.entries.get(name) ?? {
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

  /** Tells whether a lease's commands can start: its workers know all others, and before the first start they reach those that are paid. */
  isReady(record: LeaseRecord, seen: LeaseObservation | undefined): boolean {
    const { envelope, attempt } = record;
    if (envelope.providers === undefined) return true;
    const entry = this.entries.get(leaseName(record));
    if (entry === undefined || seen === undefined || entry.connected !== podsOf(seen, entry)) return false;
    return (
      attempt > 1 || (entry.cutOffAt === undefined && !this.statesOf(entry, record).includes("unreachable"))
    );
  }

  /** Returns since when a lease reaches too few of the run's other providers to go on, in Unix seconds. */
  cutOffAt(lease: LeaseRef): number | undefined {
    return this.entries.get(leaseName(lease))?.cutOffAt;
  }

  statusOf(record: LeaseRef): readonly SiteLink[] {
    return this.deps.book.of(leaseName(record));
  }

  /** Answers a node that runs another part of the same run. Throws `NOT_ALLOWED` for others. */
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
      token: keys.doorTokenOf(lease, member),
      hasFinished: record.result?.statement.outcome === "Success",
      ...(silentSeconds === undefined ? {} : { silentSeconds }),
    };
  }

  /** Asks a member for how many seconds its log has been silent. Undefined if it does not know, or is of an older release. */
  async silenceAt(lease: LeaseRef, member: Member, signal: AbortSignal): Promise<number | undefined> {
    return (await this.ask(lease, member, signal)).silentSeconds;
  }

  /** Forgets a lease that is over. */
  forget(lease: LeaseRef): void {
    this.deps.book.forget(leaseName(lease));
  }

  async settled(): Promise<void> {
    await Promise.all([...this.entries.values()].map(({ busy }) => busy));
  }

  private ask(lease: LeaseRef, { node, taskId, index }: Member, signal: AbortSignal): ReturnType<AskNode> {
    const from = { taskId: lease.taskId, index: lease.index };
    return this.deps.ask(
      node,
      { taskId, index, from },
      AbortSignal.any([signal, AbortSignal.timeout(ASK_MS)]),
    );
  }

  private close(name: string): void {
    this.deps.door.close(name);
    this.deps.book.note(name, []);
  }

  private isOpen({ result, left }: LeaseRecord, { endsAt }: HiredLease): boolean {
    return result === undefined && left === undefined && this.deps.now() < endsAt;
  }

  /** Tells whether the consumer of this lease pays the member's node now. Undefined if the chain does not say so yet. */
  private async isPaid({ consumer }: LeaseRecord, member: Member): Promise<boolean | undefined> {
    const lease = await this.deps.readLease(member.node, member);
    if (lease.kind === "unknown" || lease.kind === "absent") return undefined;
    return lease.kind === "hired" && lease.consumer === consumer && this.deps.now() < lease.endsAt;
  }

  /** Notes the members that the consumer has named, and whether enough of them can be reached. */
  private count(entry: Entry, record: LeaseRecord): void {
    for (const member of record.members ?? []) {
      if (isDeepStrictEqual(entry.neighbours.get(member.site)?.member, member)) continue;
      entry.neighbours.set(member.site, { member, dueAt: 0 });
      entry.cutOffAt = undefined; // a new member gets the whole time
    }
    const { providers = 1, minProviders = providers } = record.envelope;
    if (mayGoOn(this.statesOf(entry, record), Math.min(providers, minProviders))) entry.cutOffAt = undefined;
    else entry.cutOffAt ??= this.deps.now();
  }

  private statesOf({ neighbours }: Entry, record: LeaseRecord): readonly SiteState[] {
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
    entry: Entry,
    record: LeaseRecord,
    seen: LeaseObservation,
    signal: AbortSignal,
  ): Promise<void> {
    const neighbours = [...entry.neighbours.values()];
    const due = neighbours.filter(({ dueAt }) => this.deps.now() >= dueAt);
    const asked = await Promise.allSettled(due.map((neighbour) => this.meet(record, neighbour, signal)));
    const isWhole = neighbours.every(({ way }) => way !== undefined);
    if (isWhole || this.deps.now() >= entry.since + PATIENCE_SECONDS)
      await this.connect(entry, record, seen, signal);
    const failed = asked.find((one) => one.status === "rejected");
    if (failed !== undefined) throw failed.reason;
  }

  /** Reads whether a member is still paid. If its link is down, asks its node how to reach it, and whether it has finished. */
  private async meet(record: LeaseRecord, neighbour: Neighbour, signal: AbortSignal): Promise<void> {
    const { now } = this.deps;
    const { site } = neighbour.member;
    neighbour.isPaid = (await this.isPaid(record, neighbour.member)) ?? neighbour.isPaid;
    if (neighbour.isPaid === undefined) return;
    const isNew = neighbour.isPaid && neighbour.way === undefined;
    if (!isNew) neighbour.dueAt = now() + ASK_AGAIN_SECONDS;
    if (!isNew && (neighbour.hasFinished || this.isUp(record, site))) return;
    const { hasFinished, key, door, token } = await this.ask(record, neighbour.member, signal);
    neighbour.hasFinished = hasFinished;
    neighbour.dueAt = now() + ASK_AGAIN_SECONDS;
    if (neighbour.isPaid) neighbour.way = { key, door, token };
  }

  /** Tells the agents and the door about the neighbours that are known. */
  private async connect(
    entry: Entry,
    record: LeaseRecord,
    seen: LeaseObservation,
    signal: AbortSignal,
  ): Promise<void> {
    const { driver, door, keys, onChange } = this.deps;
    const { taskId, index, site = index, envelope } = record;
    const { providers = 1 } = envelope;
    const pods = podsOf(seen, entry);
    if (entry.connected === pods || !seen.workers.some((worker) => !isAbsent(worker))) return;
    const run = { workers: envelope.workers * providers, providers };
    const far = [...entry.neighbours.values()].flatMap(({ member, way, isPaid }) => {
      const own = keys.doorTokenOf(record, member);
      return way ? [{ ...member, ...way, own, isPaid, ranks: ranksOfSite(run, member.site) }] : [];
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
    door.set(leaseName(record), {
      pods: Object.fromEntries([...agents].map(([rank, address]) => [rank, { address, token }])),
      // The agents keep a member that has ended, so that the task can still read its last bytes.
      far: far.flatMap(({ isPaid, site, door, token, own, ranks }) =>
        isPaid ? [{ site, door, token, own, ranks }] : [],
      ),
    });
    entry.connected = pods;
    onChange();
  }
}

/** Identifies the pods and neighbours to connect. */
function podsOf({ workers }: Pick<LeaseObservation, "workers">, { neighbours }: Entry): string {
  const ways = [...neighbours.values()].map(({ member, way, isPaid }) => [member.site, way, isPaid]);
  return JSON.stringify([workers.map(({ podUid, state }) => (isAbsent({ state }) ? "" : podUid)), ways]);
}
