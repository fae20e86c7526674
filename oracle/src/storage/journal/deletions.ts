import type { AnswerOf, LeaseRef } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Database } from "./database.ts";
import { toJson } from "./json.ts";
import type { LeaseRecord } from "./lease-record.ts";
import { RecordReader } from "./record-reader.ts";

const roundOf = ({ round }: LeaseRecord): number => round?.number ?? 1;

/** Returns the values of `task_id` and `lease_index` in a run's row. */
const rowKeyOf = (run: LeaseRecord) =>
  [run.isFollowed ? `${run.taskId}-${roundOf(run)}` : run.taskId, run.index] as const;

/** Tracks the deletion of runs in the journal's rows of leases. Each run of a lease has its own row: see `LeaseJournal`. */
export class DeletionJournal {
  private readonly db: Database;
  private readonly secret: Uint8Array;
  private readonly now: () => number;

  /** `secret` and `now` are those of the `LeaseJournal`. */
  constructor(db: Database, secret: Uint8Array, now: () => number) {
    this.db = db;
    this.secret = secret;
    this.now = now;
  }

  /** Finds the runs that a `delete` request of this consumer means. */
  find(
    consumer: Address,
    { taskId, index, round }: LeaseRef & { round?: number | undefined },
  ): LeaseRecord[] {
    const where = "task_id IN (?, ?) AND lease_index = ? AND consumer = ?";
    const named = this.select(where, taskId, `${taskId}-${round ?? 1}`, index, consumer);
    if (round !== undefined || named.some(({ job }) => job !== undefined))
      return named.filter((run) => roundOf(run) === (round ?? 1));
    return this.select("task_id GLOB ? AND lease_index = ? AND consumer = ?", `${taskId}*`, index, consumer);
  }

  /** Lists the jobs of a consumer's lease. A deleted job still has its share of the cost. An unknown lease has one job. */
  jobsOf({ taskId, index }: LeaseRef, consumer: Address): AnswerOf<"jobs"> {
    const rows = this.db.all(
      `SELECT coalesce(facts ->> 'job', 1) AS job, facts ->> 'heldAt' AS heldAt, facts ->> 'deletion' AS deletion
       FROM leases WHERE task_id GLOB ? AND lease_index = ? AND consumer = ?`,
      `${taskId}*`,
      index,
      consumer,
    );
    const ends = new Map(
      rows.map(({ job, heldAt }) => [Number(job), heldAt === null ? null : Number(heldAt)]),
    );
    return {
      handOvers: Array.from({ length: Math.max(1, ...ends.keys()) - 1 }, (_, at) => ends.get(at + 1) ?? null),
      deleted: [...new Set(rows.flatMap(({ job, deletion }) => (deletion === null ? [] : Number(job))))],
    };
  }

  request(runs: readonly LeaseRecord[]): void {
    const sql = `UPDATE leases SET facts = json_insert(facts, '$.deletion', 'requested')
      WHERE task_id = ? AND lease_index = ?`;
    this.db.transaction(() => {
      for (const run of runs) this.db.run(sql, ...rowKeyOf(run));
    });
  }

  /** Returns the runs whose deletion is requested, and that have no pods any more. */
  due(): LeaseRecord[] {
    return this.select("over_at IS NOT NULL AND facts ->> 'deletion' = 'requested'");
  }

  /** Returns the cached inputs of a consumer's runs that are not being deleted: their pins, and the addresses of remote ones. */
  inputsInUse(consumer: Address): Set<string> {
    const rows = this.db.all(
      `SELECT facts ->> 'inputsPin' AS input FROM leases WHERE consumer = ?1 AND facts ->> 'deletion' IS NULL
       UNION SELECT value ->> 'from' FROM leases, json_each(terms, '$.envelope.remoteInputs')
       WHERE consumer = ?1 AND facts ->> 'deletion' IS NULL`,
      consumer,
    );
    return new Set(rows.flatMap(({ input }) => (input as string | null) ?? []));
  }

  /**
   * Reduces the rows of closed runs to their order, their size and their signed statement. The node needs those to complete
   * a lease that goes on with other jobs, and as its evidence of what it was paid for.
   */
  finish(runs: readonly LeaseRecord[]): void {
    const sql = "UPDATE leases SET terms = ?, facts = ? WHERE task_id = ? AND lease_index = ?";
    this.db.transaction(() => {
      for (const run of runs) {
        const { order, protocol, attempt, hiredAt, job, round, isFollowed, heldAt, result } = run;
        const { workers, resources, duration } = run.envelope;
        const envelope = { workers, resources, duration, image: "", inputBytes: 0, outputBytes: 0 };
        const facts = {
          ...{ attempt, hiredAt, job, round, isFollowed, heldAt, result },
          steps: [...run.steps],
          strikes: 0,
          fetchedAt: Math.floor(this.now() / 1000),
          deletion: "done",
        };
        this.db.run(sql, toJson({ order, envelope, protocol }), toJson(facts), ...rowKeyOf(run));
      }
    });
  }

  /** Removes all traces of earlier versions of the rows, which held the tasks' keys, from the database's files. */
  purge(): void {
    this.db.rewrite();
  }

  private select(where: string, ...values: (string | number)[]): LeaseRecord[] {
    const reader = new RecordReader(this.secret); // its cache must not outlive a lease's key
    return this.db.all(`SELECT * FROM leases WHERE ${where}`, ...values).map((row) => reader.read(row));
  }
}
