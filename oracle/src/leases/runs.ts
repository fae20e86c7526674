import { isDeepStrictEqual } from "node:util";
import {
  type AnswerOf,
  DekuperError,
  isDekuperError,
  type JobRef,
  type LeaseRef,
  type Member,
  type RequestOf,
  type RunStatus,
  type SiteLink,
  siteOf,
} from "@dekuper/protocol";
import { leaseName } from "../base/lease-name.ts";
import type { ActiveLease } from "../chain/leases.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { LeaseObservation } from "../cluster/driver.ts";
import { otherSeatsOf } from "../peers/mesh/seats.ts";
import type { Caller, RequestHandlers } from "../peers/peer.ts";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import { digestOfPin, savedPinPrefixOfKind } from "../storage/chunks/pins.ts";
import type { LeaseJournal, LeaseRecord, LeaseSecrets } from "../storage/journal/leases.ts";
import type { ExtensionSigner } from "./extensions.ts";
import type { LogCapture } from "./log-capture.ts";
import type { MachineHolds } from "./machine-holds.ts";
import { isPausedAndSaved, phaseOf, statusOf } from "./run-status.ts";
import { findSpecMismatch, type TaskDataStore } from "./task-data.ts";

export interface RunServiceDeps {
  readonly journal: LeaseJournal;
  readonly taskData: Pick<TaskDataStore, "spec" | "keep">;
  readonly blobs: Pick<BlobStore, "pins">;
  readonly logs: Pick<LogCapture, "lastWrite">;
  /** Returns the lease's terms as last read from the chain. */
  readonly termsOf: (lease: LeaseRef) => ActiveLease | undefined;
  /** Returns the lease's state as last observed in the cluster. */
  readonly seen: (lease: LeaseRef) => LeaseObservation | undefined;
  /** Returns the state of the connections to the run's other providers. */
  readonly linksOf: (lease: LeaseRef) => readonly SiteLink[];
  /** Reads the chain at once, and more often for some seconds, because a consumer is waiting. */
  readonly hurry: () => void;
  /** Called when a consumer says that it is going to send the task's key, or is still there after sending it. */
  readonly onKeyPromised?: (lease: LeaseRef) => void;
  readonly holds: Pick<MachineHolds, "note" | "untilResult">;
  readonly extensions: Pick<ExtensionSigner, "sign">;
  /** Returns the Unix time at which a lease's commands will be stopped, if the node is being drained. */
  readonly drainAt?: (record: LeaseRecord) => number | undefined;
  /** Returns the fields that other components of the daemon add to a run's status. */
  readonly moreOf?: (record: LeaseRecord) => Partial<RunStatus>;
  readonly reader: Pick<ChainReader, "now">;
}

/** The maximum number of spec digests that fit in one response. */
const MAX_SPECS_PER_RESPONSE = 200;
/** A supervisor asks for the status at least every five seconds. */
const WATCHED_SECONDS = 20;

/** Answers consumers' requests about their runs. */
export class RunService
  implements
    Pick<
      RequestHandlers,
      "start" | "members" | "status" | "spec" | "note" | "stop" | "pause" | "extend" | "kept"
    >
{
  private readonly deps: RunServiceDeps;
  /** When the status of each lease was last asked for, oldest first. */
  private readonly askedAt = new Map<string, number>();

  constructor(deps: RunServiceDeps) {
    this.deps = deps;
  }

  /**
   * Accepts the task's key, and stores it on disk before responding. Throws `BLOB_NOT_FOUND` if the spec or inputs are
   * missing, and `BLOB_CORRUPT` if the key does not decrypt them.
   */
  async start({ taskId, index, job, ...named }: RequestOf<"start">, caller: Caller): Promise<RunStatus> {
    const record = this.find({ taskId, index, job }, caller);
    if (!record.isClosed) this.deps.holds.note(record, named.hasNext);
    const isOver = record.isClosed || record.result !== undefined || record.left !== undefined;
    const { members = [] } = named;
    if (record.envelope.group !== undefined && named.members !== undefined) this.seat(record, members);
    if (record.key === undefined && !isOver) {
      const { key: seed, salt, spec, inputs, checkpoint, output, reached, secrets: masked, volumes } = named;
      const saved = { checkpoint, output, reached, fallback: named.fallback };
      this.deps.journal.recordNote(record, named.note);
      await this.take(record, { seed, salt, spec, inputs, ...saved, masked, volumes }, members);
    } else if (record.site !== undefined && !isDeepStrictEqual(record.members, members))
      this.deps.journal.recordMembers(record, record.site, members);
    this.deps.hurry();
    return this.status({ taskId, index, job }, caller);
  }

  /** Replaces the list of the other seats of a replica's group. Throws `WRONG_STATE` for a task without roles. */
  async members({ members, ...lease }: RequestOf<"members">, caller: Caller): Promise<AnswerOf<"members">> {
    if (this.seat(this.find(lease, caller), members)) this.deps.hurry();
    return {};
  }

  async status(request: RequestOf<"status">, caller: Caller): Promise<RunStatus> {
    const { awaitsOrder, awaitsResult, hasNext, ...lease } = request;
    const record = this.findNearest(lease, caller);
    if (record.deletion === "done" && !isLaterJob(lease, record))
      throw new DekuperError("NOT_FOUND", "The provider has deleted the run, as its owner asked.");
    if (isLaterJob(lease, record))
      return { phase: "over", attempt: 0, workers: [], left: { reason: "not-kept" } };
    if (record.isFollowed) return statusOf(record, { attempts: [...(record.attempts ?? [])] });
    if (phaseOf(record) !== "over") this.deps.holds.note(lease, hasNext);
    if (awaitsResult && phaseOf(record) === "ending") {
      await this.deps.holds.untilResult(lease);
      return this.status(lease, caller);
    }
    if (awaitsOrder || record.key !== undefined) this.deps.onKeyPromised?.(lease);
    this.noteAsked(lease);
    const { steps, envelope, run, result, left, round, keepsUntil } = record;
    const lastLogAt = await this.deps.logs.lastWrite(record, envelope.workers);
    const [terms, seen] = [this.deps.termsOf(lease), this.deps.seen(lease)];
    // A command that has not started yet will get all the time by which the lease was extended.
    const applied = (seen?.extendedSeconds ?? 0) + (round?.extendedBefore ?? 0) || undefined;
    const extendedSeconds =
      steps.has("started") && keepsUntil === undefined ? applied : terms?.extendedSeconds;
    const drainAt = (result ?? left) === undefined ? this.deps.drainAt?.(record) : undefined;
    const more = {
      ...(drainAt === undefined ? {} : { drainAt }),
      ...(lastLogAt === undefined ? {} : { lastLogAt }),
      ...(terms && { fundedUntil: terms.fundedUntil }),
      ...(extendedSeconds === undefined ? {} : { extendedSeconds }),
      ...((envelope.providers ?? envelope.group) === undefined
        ? {}
        : { links: [...this.deps.linksOf(lease)] }),
      ...(run === undefined && seen?.isInSetup && { isInSetup: true }),
      ...this.deps.moreOf?.(record),
    };
    return statusOf(record, more, { seen, endsAt: terms?.endsAt });
  }

  async spec(lease: JobRef, caller: Caller): ReturnType<RequestHandlers["spec"]> {
    const specs = await this.deps.blobs.pins(savedPinPrefixOfKind(this.find(lease, caller), "spec"));
    specs.sort((one, other) => other.changedAt - one.changedAt);
    return { digests: specs.slice(0, MAX_SPECS_PER_RESPONSE).map(({ name }) => digestOfPin(name)) };
  }

  async note(lease: JobRef, caller: Caller): ReturnType<RequestHandlers["note"]> {
    const { note } = this.find(lease, caller);
    return note === undefined ? {} : { note };
  }

  /** Stops the commands. The node delivers their output so far, and does not keep the pods warm. */
  async stop({ why, ...lease }: RequestOf<"stop">, caller: Caller): Promise<RunStatus> {
    const { journal } = this.deps;
    const named = this.findNearest(lease, caller);
    const record = (lease.job === undefined && journal.find(lease)) || named;
    if (record.keepsUntil !== undefined) journal.recordRelease(record);
    else if (!record.isClosed && record.result === undefined) journal.recordStop(record, "consumer", why);
    // A request without a reason only releases a held machine. One with a reason also ends the billing for guests.
    const hasGuests = this.deps.moreOf?.(record).guests !== undefined;
    if (why !== undefined && hasGuests && !record.isFollowed) journal.recordGuestsDismissed(record);
    this.deps.hurry();
    return this.status({ ...lease, job: lease.job ?? record.job }, caller);
  }

  async pause(
    { seconds, isFinal = false, ...lease }: RequestOf<"pause">,
    caller: Caller,
  ): Promise<RunStatus> {
    const { journal, reader, hurry } = this.deps;
    const record = this.find(lease, caller);
    if (phaseOf(record) === "running")
      journal.recordPause(lease, {
        until: reader.now() + seconds,
        isFinal: isFinal && isPausedAndSaved(record),
      });
    hurry();
    return this.status(lease, caller);
  }

  async extend({ endsAt, ...lease }: RequestOf<"extend">, caller: Caller): Promise<AnswerOf<"extend">> {
    const { extensions, termsOf, seen, hurry } = this.deps;
    const facts = { record: this.find(lease, caller), terms: termsOf(lease), seen: seen(lease) };
    hurry();
    return extensions.sign(facts, endsAt);
  }

  async kept({ checkpoint, ...job }: RequestOf<"kept">, caller: Caller): Promise<Record<string, never>> {
    const record = this.find(job, caller);
    if (record.checkpoint?.digest === checkpoint) this.deps.journal.recordKept(record, checkpoint);
    if (record.result?.statement.delivery === checkpoint) this.deps.journal.recordResultSaved(record);
    return {};
  }

  /** Tells whether a consumer is following the lease. */
  isWatched(lease: LeaseRef): boolean {
    return (this.askedAt.get(leaseName(lease)) ?? 0) > this.deps.reader.now() - WATCHED_SECONDS;
  }

  private noteAsked(lease: LeaseRef): void {
    const now = this.deps.reader.now();
    this.askedAt.delete(leaseName(lease));
    for (const [name, at] of this.askedAt) {
      if (at > now - WATCHED_SECONDS) break;
      this.askedAt.delete(name);
    }
    this.askedAt.set(leaseName(lease), now);
  }

  /** Records the other seats' leases, and tells whether they have changed. */
  private seat(record: LeaseRecord, members: readonly Member[]): boolean {
    const { group } = record.envelope;
    if (group === undefined)
      throw new DekuperError("WRONG_STATE", `The task of lease ${leaseName(record)} has no roles.`);
    const others = otherSeatsOf(group, members);
    if (isDeepStrictEqual(record.members, others)) return false;
    this.deps.journal.recordSeats(record, others);
    return true;
  }

  /** Checks the decrypted spec and stores the key. Aborts the lease if the spec does not match the task that was prepared. */
  private async take(record: LeaseRecord, secrets: LeaseSecrets, members: readonly Member[]): Promise<void> {
    const { journal, taskData } = this.deps;
    const { index, envelope } = record;
    const leave = (reason: string, has: string) => journal.recordLeft(record, { reason, has });
    try {
      const spec = await taskData.spec(record, secrets);
      const difference = findSpecMismatch(spec, envelope, record);
      if (difference !== undefined) return leave("spec-differs", difference);
      await taskData.keep(record, secrets);
      if (spec.providers !== undefined) journal.recordMembers(record, siteOf(spec, index), members);
    } catch (error) {
      if (!isDekuperError(error, "MESSAGE_INVALID")) throw error;
      return leave("spec-invalid", error.message.slice(0, 128));
    }
    journal.recordKey(record, secrets);
  }

  /** Finds a job of the caller. Throws for other consumers' leases as if they did not exist. */
  find(job: JobRef, caller: Caller): LeaseRecord {
    const record = this.findNearest(job, caller);
    if (!isLaterJob(job, record)) return record;
    throw new DekuperError("NOT_FOUND", `Lease ${leaseName(job)} has had no job ${job.job}.`);
  }

  /** Like `find`, but returns the lease's newest job in place of one that it has never got. */
  private findNearest(lease: JobRef, { consumer }: Caller): LeaseRecord {
    const record = this.deps.journal.findJob(lease);
    if (record === undefined || record.consumer !== consumer)
      throw new DekuperError("NOT_FOUND", `This node has no lease ${leaseName(lease)} of this consumer's.`);
    return record;
  }
}

/** Tells whether a request names a job that its lease has never got. */
const isLaterJob = ({ job = 1 }: JobRef, record: LeaseRecord): boolean => job > (record.job ?? 1);
