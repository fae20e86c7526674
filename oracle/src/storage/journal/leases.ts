import { isDeepStrictEqual } from "node:util";
import {
  type AttemptTime,
  type Digest,
  type EndReason,
  type JobRef,
  KEPT_SECONDS,
  LEAD_SEAT,
  type LeaseRef,
  type Member,
  PROTOCOL,
  type Refusal,
  type ResultStatement,
  type Usage,
} from "@dekuper/protocol";
import { type Address, getAddress } from "viem";
import type { Database } from "./database.ts";
import { changesForJudgedSnapshot, changesForLateDivergence, type LossEvidence } from "./divergence.ts";
import { fromJson, toJson } from "./json.ts";
import type {
  EarlierAttemptSave,
  EndedRun,
  FollowUpRun,
  LeaseMilestone,
  LeaseRecord,
  LeaseSecrets,
  Pause,
  SignedQuoteTerms,
  SignedResult,
  StopCause,
  StoredBundle,
  StoredLeaseState,
  StoredSnapshot,
} from "./lease-record.ts";
import { RecordReader } from "./record-reader.ts";
import { changesForRestart, type RestartCause } from "./restart.ts";
import { encryptText } from "./sealed.ts";
import { changesForFallback, changesForSnapshot, isResumeUnverified } from "./snapshots.ts";
import type { Row } from "./tables.ts";

export type * from "./lease-record.ts";

export type { RestartCause };

/**
 * Stores the state of leases in the daemon's database. Every write is safely on disk before its method returns.
 *
 * A lease's row describes its newest run. Each earlier one has a closed row, whose task id ends with the run's number.
 */
export class LeaseJournal {
  private readonly db: Database;
  private readonly secret: Uint8Array;
  private readonly records: RecordReader;
  private lastLive:
    | { readonly rows: readonly object[]; readonly records: readonly LeaseRecord[] }
    | undefined;
  private readonly now: () => number;
  private readonly did: (step: string) => void;

  /**
   * `secret` is the 32-byte key that encrypts the task keys. `now` returns Unix milliseconds. `onStep` is called after
   * each write, so that tests can stop the daemon at that point.
   */
  constructor(
    db: Database,
    secret: Uint8Array,
    now: () => number,
    onStep: (step: string) => void = () => undefined,
  ) {
    this.db = db;
    this.secret = secret;
    this.records = new RecordReader(secret);
    this.now = now;
    this.did = onStep;
  }

  /** Records what a consumer wants to order. Later calls change nothing. */
  prepare(
    lease: Pick<
      LeaseRecord,
      "taskId" | "index" | "consumer" | "order" | "envelope" | "pools" | "isInterruptible" | "sharedGpu"
    >,
  ): LeaseRecord {
    const { taskId, index, consumer, order, envelope, pools, isInterruptible, sharedGpu } = lease;
    this.db.run(
      `INSERT OR IGNORE INTO leases (task_id, lease_index, consumer, terms, facts, created_at)
       VALUES (?, ?, ?, ?, ?, ?)`,
      taskId,
      index,
      getAddress(consumer),
      toJson({ order, envelope, protocol: PROTOCOL }),
      toJson({
        steps: [],
        attempt: 1,
        strikes: 0,
        ...(pools && { pools }),
        ...(isInterruptible && { isInterruptible }),
        ...(sharedGpu && { sharedGpu }),
      } satisfies StoredLeaseState),
      this.now(),
    );
    this.did("prepared");
    return this.need(lease);
  }

  /** Records the Merkle roots of inputs that were downloaded from the Internet. */
  recordFetched(lease: LeaseRef, roots: readonly Digest[]): void {
    this.change(lease, ({ fetched = [] }) => ({ fetched: [...fetched, ...roots] }));
    this.did("fetched");
  }

  /** Records the terms of a quote. Call it before sending the signature, because the node runs only what it has recorded. */
  recordQuote(lease: LeaseRef, quote: SignedQuoteTerms): void {
    this.change(lease, (facts) => {
      const before = facts.quote?.ratePerHour ?? quote.ratePerHour;
      const ratePerHour = before < quote.ratePerHour ? before : quote.ratePerHour;
      return { quote: { ...quote, ratePerHour, expiry: Math.max(quote.expiry, facts.quote?.expiry ?? 0) } };
    });
    this.did("quoted");
  }

  /** Stores the task's key, encrypted. Later keys are ignored. */
  recordKey(lease: LeaseRef, key: LeaseSecrets): void {
    if (key.fallback !== undefined)
      this.change(lease, () => ({ trialAttempt: 1, fallback: { kind: "start", takenAt: 0, isGiven: true } }));
    this.db.run(
      "UPDATE leases SET sealed_key = ? WHERE task_id = ? AND lease_index = ? AND sealed_key IS NULL",
      encryptText(this.secret, toJson(key)),
      lease.taskId,
      lease.index,
    );
    this.did("key");
  }

  /** Records this provider's index and the other providers of a multi-provider run. */
  recordMembers(lease: LeaseRef, site: number, members: readonly Member[]): void {
    this.change(lease, () => ({ site, members }));
    this.did("members");
  }

  /** Records the leases in the other seats of a replica's group. A new lead gets the whole time to appear. */
  recordSeats(lease: LeaseRef, members: readonly Member[]): void {
    const leadOf = (list: readonly Member[] = []) => list.find(({ site }) => site === LEAD_SEAT);
    this.change(lease, (facts) => {
      const isNew = leadOf(members) && !isDeepStrictEqual(leadOf(members), leadOf(facts.members));
      return { members, ...(isNew && { leadMissingSince: undefined }) };
    });
    this.did("members");
  }

  /** Records since when a replica has been without its lead, in chain time, or that the lead is back. */
  recordLeadMissing(lease: LeaseRef, since: number | undefined): void {
    this.change(lease, () => ({ leadMissingSince: since }));
  }

  /** Records that the lease has reached a milestone. */
  mark(lease: LeaseRef, step: LeaseMilestone): void {
    this.change(lease, (facts) => withMilestone(facts, step));
    this.did(step);
  }

  /** Records that the order has appeared on the chain. `hiredAt` is the timestamp of its block, in Unix seconds. */
  recordOrder(lease: LeaseRef, hiredAt: number): void {
    this.change(lease, (facts) => ({ ...withMilestone(facts, "hired"), hiredAt }));
    this.did("hired");
  }

  /**
   * Records that the attempt has begun on all workers. `startedAt` is in Unix seconds by the node's clock, and only its
   * first value is stored. `attemptAt` is the same moment in chain time.
   */
  recordStart(lease: LeaseRef, startedAt: number, attemptAt: number = startedAt): void {
    this.change(lease, (facts) => ({
      ...withMilestone(facts, "started"),
      startedAt: facts.startedAt ?? startedAt,
      attemptAt,
      attempts: [...(facts.attempts ?? []), { attempt: facts.attempt, from: Math.floor(this.now() / 1000) }],
    }));
    this.did("started");
  }

  /** Records the decision to restart all commands from the newest checkpoint. `at` is chain time, in Unix seconds. */
  recordRestart(lease: LeaseRef, at: number, cause: RestartCause): void {
    this.change(lease, (facts) => changesForRestart(facts, at, cause));
    this.did("restarted");
  }

  /** Like `recordRestart`, but resumes from the last good snapshot instead of the forced (possibly half-written) one. */
  recordFallback(lease: LeaseRef, at: number): void {
    this.change(lease, (facts) => {
      const back = changesForFallback(facts);
      return {
        ...back,
        ...changesForRestart({ ...facts, ...back }, at, "command-failed"),
        earlier: facts.earlier,
      };
    });
    this.did("restarted");
  }

  /** Records how many retries the task has. Later calls change nothing. */
  recordRetryLimit(lease: LeaseRef, limit: number): void {
    this.change(lease, ({ retries = { limit, used: 0 } }) => ({ retries }));
  }

  /** Like `recordRestart`, but uses up one of the task's retries, and so does not count as a strike. */
  recordRetry(lease: LeaseRef, at: number): void {
    this.change(lease, (facts) => {
      const { retries, strikes, attempt } = facts;
      return {
        ...changesForRestart(facts, at, "command-failed"),
        strikes,
        retries: retries && { ...retries, used: retries.used + 1, attempt: attempt + 1 },
      };
    });
    this.did("restarted");
  }

  recordDivergence(lease: LeaseRef, divergence: StoredLeaseState["divergence"]): void {
    this.change(lease, () => ({ divergence }));
  }

  recordHang(lease: LeaseRef, latest: Omit<NonNullable<StoredLeaseState["hang"]>, "count">): void {
    this.change(lease, ({ hang, round }) => {
      const isOfThisRun = hang !== undefined && hang.attempt >= (round?.firstAttempt ?? 1);
      return { hang: { ...latest, count: isOfThisRun ? hang.count + 1 : 1 } };
    });
  }

  recordAttempts(lease: LeaseRef, attempts: readonly AttemptTime[]): void {
    this.change(lease, (facts) => ({
      attempts,
      ...(!isResumeUnverified({ ...facts, attempts }) && { trialAttempt: undefined }),
    }));
  }

  recordPace(lease: LeaseRef, attempt: number, pace: AttemptTime["pace"]): void {
    this.change(lease, ({ attempts = [] }) => ({
      attempts: attempts.map((one) => (one.attempt === attempt ? { ...one, pace } : one)),
    }));
  }

  /** Records that a copy was too slow for an eviction. Later ones are ignored. */
  recordSlowCopy(lease: LeaseRef, measured: StoredLeaseState["slowCopy"]): void {
    if (measured !== undefined) this.change(lease, ({ slowCopy = measured }) => ({ slowCopy }));
  }

  recordUsage(lease: LeaseRef, usage: Usage): void {
    this.change(lease, () => ({ usage }));
  }

  recordNote(lease: LeaseRef, note: string | undefined): void {
    if (note !== undefined) this.change(lease, () => ({ note }));
  }

  recordPause(lease: LeaseRef, change: Partial<Pause>): void {
    this.change(lease, ({ pause }) => ({ pause: { until: 0, ...pause, ...change } }));
  }

  /** Records that the node is done taking this attempt's final snapshot, whether or not there was anything to copy. */
  recordSaved(lease: LeaseRef, attempt: number): void {
    this.change(lease, () => ({ savedAttempt: attempt }));
    this.did("saved");
  }

  /** Records that the command must end and never start again. Later causes and reasons are ignored. */
  recordStop(lease: LeaseRef, cause: StopCause, reason?: EndReason): void {
    this.change(lease, (facts) => {
      const stopCause = facts.stopCause ?? cause;
      // The chain may show a consumer's stop before the consumer says why.
      const stopReason = facts.stopReason ?? (stopCause === cause ? reason : undefined);
      return { ...withMilestone(facts, "stop_asked"), stopCause, ...(stopReason && { stopReason }) };
    });
    this.did("stop_asked");
  }

  /** Records that the consumer wants a host's billing to end, whatever its guests are doing. */
  recordGuestsDismissed(lease: LeaseRef): void {
    this.change(lease, () => ({ dismissesGuests: true }));
  }

  /** Records when the command was told to stop, in Unix seconds. */
  recordStopSent(lease: LeaseRef, at: number): void {
    this.change(lease, () => ({ stopSentAt: at }));
  }

  /** Records how the command ended. Later records are ignored. */
  recordRun(lease: LeaseRef, run: EndedRun): void {
    this.change(lease, (facts) => ({ run: facts.run ?? run }));
    this.did("ended");
  }

  /**
   * Records a snapshot whose chunks are already pinned. `hasStepped` is true if the attempt's log shows training steps
   * advancing.
   */
  recordSnapshot(lease: LeaseRef, snapshot: StoredSnapshot, hasStepped = false, losses?: LossEvidence): void {
    this.change(lease, (facts) =>
      losses === undefined
        ? changesForSnapshot(facts, snapshot, hasStepped)
        : changesForJudgedSnapshot(facts, snapshot, hasStepped, losses),
    );
  }

  /** Records that the run has ended with a NaN loss, so that a resume takes its last save from before. */
  recordDivergedEnd(lease: LeaseRef, losses: LossEvidence): void {
    this.change(lease, (facts) => changesForLateDivergence(facts, losses));
  }

  /** Records the snapshot that the lease started from. Its chunks must already be pinned. */
  recordGiven(lease: LeaseRef, given: EarlierAttemptSave): void {
    this.change(lease, ({ earlier = given }) => ({ earlier }));
  }

  /** Removes a superseded copy of the workers' files from the lease's record. */
  recordSuperseded(lease: LeaseRef, copies: "previousCheckpoint" | "previous" | "earlier" | "sound"): void {
    this.change(lease, () => ({ [copies]: undefined }));
  }

  /** Records that a client has a copy of this checkpoint. */
  recordKept(lease: JobRef, checkpoint: Digest): void {
    this.change(lease, () => ({ kept: checkpoint }));
  }

  /** Records the final result. Later ones are ignored. */
  recordResult(
    lease: LeaseRef,
    result: SignedResult,
    wait?: Pick<LeaseRecord, "keepsUntil" | "heldAt">,
  ): void {
    this.change(lease, (facts) => (facts.result ? {} : { result, ...(!facts.stopCause && wait) }));
    this.did("result");
  }

  /** Records that the pods no longer stay warm for another run. */
  recordRelease(lease: LeaseRef): void {
    this.change(lease, () => ({ keepsUntil: undefined, heldAt: undefined }));
    this.did("released");
  }

  /** Replaces the lease's finished run with a new run in the same pods. `at` is chain time, in Unix seconds. */
  recordRound(
    lease: LeaseRecord,
    round: FollowUpRun,
    next: Pick<LeaseRecord, "envelope" | "key" | "job" | "note">,
    at: number,
  ): void {
    const { taskId, index, order, pools, isInterruptible, quote, hiredAt, fetched, volumes } = lease;
    const kept = { pools, isInterruptible, sharedGpu: lease.sharedGpu, quote, hiredAt, fetched, volumes };
    const facts = {
      ...kept,
      steps: ["hired"],
      attempt: round.firstAttempt,
      strikes: 0,
      restartedAt: at,
      round,
      job: next.job,
      note: next.note,
    };
    const history = {
      isFollowed: true,
      keepsUntil: null,
      job: next.job && next.job - 1,
      sealedSpec: lease.key?.spec,
    };
    this.db.transaction(() => {
      this.db.run(
        `INSERT INTO leases (task_id, lease_index, consumer, terms, facts, created_at, over_at)
         SELECT ?, lease_index, consumer, terms, json_patch(facts, ?), created_at, ? FROM leases
         WHERE task_id = ? AND lease_index = ?`,
        ...[`${taskId}-${round.number - 1}`, toJson(history), this.now(), taskId, index],
      );
      this.db.run(
        "UPDATE leases SET terms = ?, facts = ?, sealed_key = ? WHERE task_id = ? AND lease_index = ?",
        ...[
          toJson({ order, envelope: next.envelope, protocol: PROTOCOL }),
          toJson(facts),
          encryptText(this.secret, toJson(next.key)),
          taskId,
          index,
        ],
      );
    });
    this.did("round");
  }

  recordVolume(lease: LeaseRef, id: Digest, root: Digest | null): void {
    this.change(lease, ({ volumes }) => ({ volumes: { ...volumes, [id]: root } }));
  }

  recordInputsPin(lease: LeaseRef, inputsPin: string): void {
    this.change(lease, () => ({ inputsPin }));
  }

  /** Records when the consumer first confirmed that it has downloaded the whole result. */
  recordResultSaved(lease: JobRef): void {
    this.change(lease, ({ fetchedAt = Math.floor(this.now() / 1000) }) => ({ fetchedAt }));
  }

  /** Records why the node ends the lease without a result. Later reasons are ignored. */
  recordLeft(lease: LeaseRef, left: Refusal): void {
    this.change(lease, (facts) => ({ left: facts.left ?? left }));
    this.did("left");
  }

  /** Finds the job that a consumer means, for whom a lease without a job's number is its first. */
  findJob({ job = 1, taskId, index }: JobRef): LeaseRecord | undefined {
    const newest = this.find({ taskId, index });
    return job < (newest?.job ?? 1) ? this.find({ taskId, index, job }) : newest;
  }

  /** Finds a lease's newest run, or with `job` an earlier job of that number. */
  find(lease: JobRef): LeaseRecord | undefined {
    const row = this.rowOf(lease);
    return row && this.records.read(row);
  }

  /** Returns the results of all of a lease's runs, in order. */
  resultsOf({ taskId, index, result }: LeaseRecord): ResultStatement[] {
    const earlier = this.db.all(
      "SELECT facts -> 'result' AS result FROM leases WHERE task_id GLOB ? AND lease_index = ? ORDER BY length(task_id), task_id",
      `${taskId}-*`,
      index,
    );
    const results = [...earlier.map((row) => fromJson<SignedResult>(row.result as string)), result];
    return results.flatMap((one) => one?.statement ?? []);
  }

  /** Returns all leases that are not finished, the oldest first. It is the same array until the database changes. */
  live(): readonly LeaseRecord[] {
    const rows = this.db.allCached("SELECT * FROM leases WHERE over_at IS NULL ORDER BY created_at, rowid");
    if (this.lastLive?.rows !== rows)
      this.lastLive = { rows, records: rows.map((row) => this.records.read(row)) };
    return this.lastLive.records;
  }

  /** Tells whether a consumer has ordered any of the leases on record. */
  hasOrdered(consumer: Address): boolean {
    const sql = "SELECT 1 FROM leases WHERE consumer = ? AND facts ->> 'hiredAt' IS NOT NULL LIMIT 1";
    return this.db.get(sql, getAddress(consumer)) !== undefined;
  }

  /** Counts the stored results that no consumer has downloaded. `until` is the Unix time at which the last one expires. */
  unfetchedResults(): { readonly count: number; readonly until: number } {
    const now = this.now();
    const row = this.db.get(
      `SELECT count(*) AS results, max(coalesce(over_at, ?)) AS newest FROM leases
       WHERE (over_at IS NULL OR over_at >= ?) AND facts ->> 'result' IS NOT NULL AND facts ->> 'fetchedAt' IS NULL`,
      now,
      now - KEPT_SECONDS * 1000,
    );
    const count = Number(row?.results);
    return { count, until: count === 0 ? 0 : Math.ceil(Number(row?.newest) / 1000) + KEPT_SECONDS };
  }

  /** Marks a lease as finished. Deletes the task's key, and keeps the rest until `sweep`. */
  close(lease: LeaseRef): void {
    this.db.run(
      "UPDATE leases SET over_at = ?, sealed_key = NULL WHERE task_id = ? AND lease_index = ? AND over_at IS NULL",
      this.now(),
      lease.taskId,
      lease.index,
    );
    this.records.forget(lease);
  }

  /** Deletes a lease with all its data. */
  forget(lease: LeaseRef): void {
    this.db.run("DELETE FROM leases WHERE task_id = ? AND lease_index = ?", lease.taskId, lease.index);
    this.records.forget(lease);
  }

  /** Removes leases that were closed before `before` (Unix milliseconds). Returns how many. */
  sweep(before: number): number {
    // An open lease's last transaction lists the results of its earlier runs.
    const open = "SELECT task_id FROM leases WHERE over_at IS NULL";
    return this.db.run(
      `DELETE FROM leases WHERE over_at < ? AND substr(task_id, 1, 66) NOT IN (${open})`,
      before,
    );
  }

  private need(lease: LeaseRef): LeaseRecord {
    const record = this.find(lease);
    if (record === undefined) throw new Error(`The journal has no lease ${lease.taskId}/${lease.index}.`);
    return record;
  }

  private rowOf({ taskId, index, job }: JobRef): Row | undefined {
    const sql = "SELECT * FROM leases WHERE task_id = ? AND lease_index = ?";
    return (job ? this.db.get(sql, `${taskId}-${job}`, index) : undefined) ?? this.db.get(sql, taskId, index);
  }

  private change(lease: JobRef, update: (facts: StoredLeaseState) => Partial<StoredLeaseState>): void {
    const row = this.rowOf(lease);
    if (row === undefined) return;
    const facts = fromJson<StoredLeaseState>(row.facts as string);
    this.db.run(
      "UPDATE leases SET facts = ? WHERE task_id = ? AND lease_index = ?",
      toJson({ ...facts, ...update(facts) }),
      row.task_id as string,
      lease.index,
    );
  }
}

function withMilestone({ steps }: StoredLeaseState, step: LeaseMilestone): Pick<StoredLeaseState, "steps"> {
  return { steps: steps.includes(step) ? steps : [...steps, step] };
}

/** Returns the digests of the given bundles and of their trees. The chunks are pinned under these digests. */
export function bundleAndTreeDigests(...bundles: readonly (StoredBundle | undefined)[]): Set<Digest> {
  return new Set(
    bundles.flatMap((one) => (one ? [one.digest, ...one.trees.flatMap((tree) => tree?.root ?? [])] : [])),
  );
}
