import {
  type AnswerOf,
  type Envelope,
  envelopeOf,
  formatSeconds,
  isDekuperError,
  type Refusal,
  type RequestOf,
  requireKnownNeeds,
  rerunProblem,
} from "@dekuper/protocol";
import type { ChainReader } from "../chain/reader.ts";
import type { Health } from "../offers/availability/health.ts";
import { reservedBy } from "../offers/plan/guests.ts";
import type { QueueService } from "../offers/queue/queue-service.ts";
import type { Caller, RequestHandlers } from "../peers/peer.ts";
import type { DiskAllocator } from "../storage/disk/disk-capacity.ts";
import type { LeaseJournal, LeaseRecord } from "../storage/journal/leases.ts";
import type { GpuGuests } from "./gpu-guests.ts";
import type { LogCapture } from "./log-capture.ts";
import type { MachineHolds } from "./machine-holds.ts";
import { leaseEndMarginSeconds } from "./plan/run.ts";
import type { RunService, RunServiceDeps } from "./runs.ts";
import type { TaskDataStore } from "./task-data.ts";

export interface RerunServiceDeps extends Pick<RunServiceDeps, "termsOf" | "hurry"> {
  readonly runs: Pick<RunService, "find" | "status">;
  readonly journal: Pick<LeaseJournal, "find" | "recordRound">;
  readonly taskData: Pick<TaskDataStore, "spec" | "keep" | "putSpec">;
  readonly logs: Pick<LogCapture, "clear" | "forget">;
  readonly holds: Pick<MachineHolds, "note">;
  readonly guests: Pick<GpuGuests, "mayStart">;
  readonly runQueue: Pick<QueueService, "mayContinue">;
  readonly allocator: Pick<DiskAllocator, "requireSpare">;
  readonly reader: Pick<ChainReader, "now">;
  readonly health: Pick<Health, "drain">;
  /** Plans the lease's next step at once. */
  readonly wake: () => void;
}

/** Starts another run in a lease's pods: a job on a held machine, or a rerun on a kept one. */
export class RerunService implements Pick<RequestHandlers, "rerun"> {
  private readonly deps: RerunServiceDeps;

  constructor(deps: RerunServiceDeps) {
    this.deps = deps;
  }

  /**
   * Starts a new run in the warm pods. Like `start`, it throws if data is missing or cannot be decrypted, leaving the
   * lease unchanged.
   */
  async rerun({ taskId, index, ...request }: RequestOf<"rerun">, caller: Caller): Promise<AnswerOf<"rerun">> {
    const { runs, journal } = this.deps;
    const job = { taskId, index, job: request.job };
    const first = runs.find({ taskId, index }, caller);
    const record = journal.find(job) ?? first;
    const isRepeated = record.round?.specDigest === request.specDigest;
    const refused = isRepeated ? undefined : await this.begin(record, request);
    return refused === undefined ? runs.status(job, caller) : { refused };
  }

  /** Returns why a held machine must not take another job, although it could run it. */
  private async objectionToJob(record: LeaseRecord, envelope: Envelope): Promise<Refusal | undefined> {
    const { runQueue, allocator } = this.deps;
    if (!(await runQueue.mayContinue(record, envelope))) return { reason: "reserved" };
    try {
      await allocator.requireSpare(0); // the results of its earlier jobs are beyond the lease's reservation
    } catch (error) {
      if (!isDekuperError(error, "DISK_FULL")) throw error;
      return { reason: "disk-reserved" };
    }
    return undefined;
  }

  private async begin(
    record: LeaseRecord,
    request: Omit<RequestOf<"rerun">, "taskId" | "index">,
  ): Promise<Refusal | undefined> {
    const { journal, taskData, logs, reader, health, termsOf, hurry, wake } = this.deps;
    const {
      round: number,
      job,
      specDigest,
      key: seed,
      salt,
      spec: sealed,
      inputs,
      secrets: masked,
      volumes,
    } = request;
    const isKept = (now: LeaseRecord | undefined) =>
      now?.keepsUntil !== undefined &&
      reader.now() < now.keepsUntil &&
      job === (now.heldAt === undefined ? undefined : number) &&
      number === (now.round?.number ?? 1) + 1;
    if (record.key === undefined || !isKept(record)) return { reason: "not-kept" };
    if (health.drain !== undefined) return { reason: "draining" };
    const key = { seed, salt, spec: sealed, inputs, masked, volumes };
    if (request.sealedSpec !== undefined)
      await taskData.putSpec({ ...record, job }, sealed, Buffer.from(request.sealedSpec, "base64"));
    const [kept, spec] = await Promise.all([
      taskData.spec(record, record.key),
      taskData.spec({ ...record, round: { specDigest } }, key),
    ]);
    requireKnownNeeds(spec); // no offer has come before
    const isTooLarge = spec.inputBytes > spec.resources.storageMiB * 2 ** 20;
    const difference = rerunProblem(kept, spec) ?? (isTooLarge ? "size" : undefined);
    if (difference !== undefined) return { reason: "other-pods", has: difference };
    const envelope = reservedBy(record, envelopeOf(spec));
    const objection = job === undefined ? undefined : await this.objectionToJob(record, envelope);
    if (objection !== undefined) return objection;
    await taskData.keep({ ...record, job }, key);
    const terms = termsOf(record);
    const left = (terms?.endsAt ?? 0) - reader.now() - leaseEndMarginSeconds(record);
    if (left < spec.duration) {
      hurry(); // a lease extension may have just been mined
      return {
        reason: "too-short",
        needs: formatSeconds(spec.duration),
        has: formatSeconds(Math.max(0, left)),
      };
    }
    const now = journal.find(record);
    if (now === undefined || !isKept(now)) return { reason: "not-kept" };
    if (!this.deps.guests.mayStart({ ...now, envelope })) return { reason: "not-kept" };
    const setup = request.setsUp || spec.setup !== kept.setup ? number : (record.round?.setup ?? 1);
    const extendedBefore = terms?.extendedSeconds ?? 0;
    const round = {
      number,
      specDigest,
      firstAttempt: now.attempt + 1,
      setup: job === undefined ? setup : 1,
      extendedBefore,
      ...(extendedBefore === record.round?.extendedBefore && { hasSameEnd: true }),
    };
    if (job === undefined) logs.clear(record, record.envelope.workers);
    else logs.forget(record);
    journal.recordRound(now, round, { envelope, key, job, note: request.note }, reader.now());
    this.deps.holds.note(record, request.hasNext ?? false);
    wake();
    return undefined;
  }
}
