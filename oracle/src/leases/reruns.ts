import {
  type AnswerOf,
  envelopeOf,
  formatSeconds,
  type Refusal,
  type RequestOf,
  requireKnownNeeds,
  rerunProblem,
} from "@dekuper/protocol";
import type { ChainReader } from "../chain/reader.ts";
import type { Health } from "../offers/availability/health.ts";
import type { Caller, RequestHandlers } from "../peers/peer.ts";
import type { LeaseJournal, LeaseRecord } from "../storage/journal/leases.ts";
import type { LogCapture } from "./log-capture.ts";
import { leaseEndMarginSeconds } from "./plan/run.ts";
import type { RunService, RunServiceDeps } from "./runs.ts";
import type { TaskDataStore } from "./task-data.ts";

export interface RerunServiceDeps extends Pick<RunServiceDeps, "termsOf" | "hurry"> {
  readonly runs: Pick<RunService, "find" | "status">;
  readonly journal: Pick<LeaseJournal, "find" | "recordRound" | "recordNote">;
  readonly taskData: Pick<TaskDataStore, "spec" | "keep">;
  readonly logs: Pick<LogCapture, "clear">;
  readonly reader: Pick<ChainReader, "now">;
  readonly health: Pick<Health, "drain">;
  /** Plans the lease's next step at once. */
  readonly wake: () => void;
}

/** Starts follow-up runs in a lease's warm pods. */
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
    const { runs } = this.deps;
    const record = runs.find({ taskId, index }, caller);
    const isRepeated = record.round?.specDigest === request.specDigest;
    const refused = isRepeated ? undefined : await this.begin(record, request);
    if (refused !== undefined) return { refused };
    this.deps.journal.recordNote(record, request.note);
    return runs.status({ taskId, index }, caller);
  }

  private async begin(
    record: LeaseRecord,
    request: Omit<RequestOf<"rerun">, "taskId" | "index">,
  ): Promise<Refusal | undefined> {
    const { journal, taskData, logs, reader, health, termsOf, hurry, wake } = this.deps;
    const {
      round: number,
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
      number === (now.round?.number ?? 1) + 1;
    if (record.key === undefined || !isKept(record)) return { reason: "not-kept" };
    if (health.drain !== undefined) return { reason: "draining" };
    const key = { seed, salt, spec: sealed, inputs, masked, volumes };
    const [kept, spec] = await Promise.all([
      taskData.spec(record, record.key),
      taskData.spec({ ...record, round: { specDigest } }, key),
    ]);
    requireKnownNeeds(spec); // no offer has come before
    const isTooLarge = spec.inputBytes > spec.resources.storageMiB * 2 ** 20;
    const difference = rerunProblem(kept, spec) ?? (isTooLarge ? "size" : undefined);
    if (difference !== undefined) return { reason: "other-pods", has: difference };
    await taskData.keep(record, key);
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
    const setup = request.setsUp || spec.setup !== kept.setup ? number : (record.round?.setup ?? 1);
    const round = {
      number,
      specDigest,
      firstAttempt: now.attempt + 1,
      setup,
      extendedBefore: terms?.extendedSeconds ?? 0,
    };
    logs.clear(record, record.envelope.workers);
    journal.recordRound(now, round, { envelope: envelopeOf(spec), key }, reader.now());
    wake();
    return undefined;
  }
}
