/**
 * Reads the three files over which releases up to 0.2.0 spread a run: `TASK.json`, `kept/TASK.json` and `notes/TASK.json`.
 * Releases 0.3.0 to 0.6.0 wrote them as a duplicate of each run record, which an older command may have changed since.
 */
import { join } from "node:path";
import { type DekuperError, type EndReason, endedBecause, type Outcome } from "@dekuper/protocol";
import type { Hex } from "viem";
import { canBeMined } from "../../lease/order/mining.ts";
import { describeEnd, describeStop } from "../../model/end-messages.ts";
import { endKindOf } from "../../model/ends.ts";
import type { RecordFormat } from "../../model/record-format.ts";
import type { Run } from "../../model/run.ts";
import { fromStoredRun, STORED_RUN_FORMAT, type StoredRun } from "../../model/stored-run.ts";
import { budgetOf } from "../../run/budget.ts";
import { withGatheredBudget } from "../../run/older-formats/scattered-budget.ts";
import { newRecord, withPhase } from "../../run/phase.ts";
import { type RunRecord, type StopRequest, stopRequestOf } from "../../run/record.ts";
import { readRecord, tryReadRecord } from "../record-file.ts";

interface FollowState {
  /** The result folder, or an empty string if the result is not wanted. */
  readonly folder: string;
  /** True if the run must not continue, because its result has been downloaded or the user has stopped it. */
  readonly isSettled: boolean;
  readonly outcome?: Outcome | undefined;
  readonly keepsUntil?: number | undefined;
}

const FOLLOW_STATE_FORMAT: RecordFormat<FollowState> = {
  name: "record of a followed run",
  version: 1,
  fields: {
    folder: "string",
    isSettled: "boolean",
    outcome: "string?",
    keepsUntil: "number?",
  },
};

interface RunNotes extends Pick<RunRecord["origin"], "file" | "project" | "startedIn"> {
  readonly ended?: EndReason | undefined;
  readonly isStopped?: boolean | undefined;
}

const NOTES_FORMAT: RecordFormat<RunNotes> = {
  name: "notes on a run",
  version: 1,
  fields: {
    file: "string?",
    project: "string?",
    startedIn: "string?",
    ended: "object?",
    isStopped: "boolean?",
  },
};

/** The record that a file duplicates. `state` is the run's number of orders and its round when the duplicate was written. */
interface Original {
  readonly id: Hex;
  readonly state: string;
}

/** A name that no node knows, which a duplicate without the run's secrets has among its spec's `needs`. */
const SECRETS_GUARD = "secrets-of-a-newer-client";

const stateOf = ({ orders, round = 1 }: Run): string => `${orders.length} ${round}`;

const isAhead = (one: Run, other: Run): boolean =>
  one.orders.length > other.orders.length || (one.round ?? 1) > (other.round ?? 1);

/** The files of the run whose first order is `taskId`. */
export class RunFiles {
  readonly runPath: string;
  readonly followPath: string;
  readonly notesPath: string;
  readonly #taskId: Hex;
  readonly #onUnreadable: ((error: DekuperError) => void) | undefined;

  constructor(folder: string, taskId: Hex, onUnreadable?: (error: DekuperError) => void) {
    this.runPath = join(folder, `${taskId}.json`);
    this.followPath = join(folder, "kept", `${taskId}.json`);
    this.notesPath = join(folder, "notes", `${taskId}.json`);
    this.#taskId = taskId;
    this.#onUnreadable = onUnreadable;
  }

  /** Returns the id of the record to which the files belong. */
  recordId(): Hex {
    const stored: (StoredRun & { copyOf?: Original }) | undefined = tryReadRecord(
      STORED_RUN_FORMAT,
      this.runPath,
    );
    return stored?.copyOf?.id ?? this.#taskId;
  }

  /**
   * Returns the run's record with all that the files add to it, which is nothing the second time. Undefined if there is neither
   * a record nor a `TASK.json`. Throws as `readRecord` does.
   */
  mergeInto(record: RunRecord | undefined): RunRecord | undefined {
    const stored: (StoredRun & { copyOf?: Original }) | undefined = (record ? tryReadRecord : readRecord)(
      STORED_RUN_FORMAT,
      this.runPath,
    );
    if (stored === undefined) return record;
    const { copyOf, specNeeds, ...rest } = stored;
    const needs = specNeeds?.filter((need) => need !== SECRETS_GUARD);
    const run = fromStoredRun({ ...rest, ...(needs?.length && { specNeeds: needs }) }, this.runPath);
    if (record === undefined) return withGatheredBudget(this.#recordOf(run, copyOf?.id ?? this.#taskId));
    // Release 0.7.0 left files that were in use unread, and so recorded their run from the chain.
    if (record.foreign !== undefined && copyOf === undefined)
      return withPhase(
        withGatheredBudget({ ...record, foreign: undefined, run, round: run.round, revision: 0 }),
      );
    if (record.run === undefined || record.phase === "ended") return record;
    const isChanged = copyOf?.state !== stateOf(run) && (record.revision === 0 || isAhead(run, record.run));
    const merged = this.#withNotes(withRaisedBudget(isChanged ? withChangedRun(record, run) : record, run));
    return merged === record
      ? record
      : withPhase({ ...merged, revision: record.revision && record.revision + 1 });
  }

  /** Reads the record fields stored in `kept/TASK.json` and `notes/TASK.json`. Undefined if neither file exists. */
  notes(): Partial<RunRecord> | undefined {
    const following = tryReadRecord(FOLLOW_STATE_FORMAT, this.followPath, this.#onUnreadable);
    const notes = tryReadRecord(NOTES_FORMAT, this.notesPath, this.#onUnreadable);
    if (following === undefined && notes === undefined) return undefined;
    const { folder, isSettled, outcome, keepsUntil } = following ?? {};
    const { file, project, ended, isStopped } = notes ?? {};
    // Release 0.1.0 wrote no notes, but it put the result into the user's folder by default.
    const startedIn = notes?.startedIn ?? (folder ? join(folder, "..") : undefined);
    const isEnded = outcome !== undefined || isSettled === true;
    const stop: StopRequest | undefined =
      isStopped || ended?.by === "command"
        ? {
            id: "former",
            kind: "stop",
            now: false,
            why: ended ?? endedBecause("requested"),
            ...((isStopped || isEnded) && { settledAt: 0 }),
          }
        : undefined;
    const status = { result: outcome && { statement: { outcome, exitCode: 0 } }, ended };
    const words =
      outcome === "NonZeroExit"
        ? "The command failed."
        : outcome
          ? describeEnd(status as never)
          : ended
            ? describeStop(ended)
            : "";
    const end = {
      kind: (outcome ?? ended) ? endKindOf(status as never) : "unknown",
      words,
      at: 0,
      outcome,
      ended,
    } as const;
    return {
      origin: { file, project, startedIn },
      folder: folder || undefined,
      wishes: stop ? [stop] : [],
      ...(isEnded && { end, isClosed: true, isDelivered: outcome !== undefined, warmUntil: keepsUntil }),
    };
  }

  #recordOf(run: Run, id: Hex): RunRecord {
    const [lease] = run.leases.toSorted((one, other) => other.orderBefore - one.orderBefore) as [
      Run["leases"][0],
    ];
    const { consumer, spec, round } = run;
    const createdAt = lease.orderBefore * 1000;
    const record = newRecord({ id, consumer, name: spec.name, createdAt, run, round, ...this.notes() });
    const isOrdering = record.folder === undefined && !record.isClosed && run.orders.length === 1 && !round;
    return isOrdering && canBeMined(lease, Date.now() / 1000)
      ? withPhase({ ...record, pending: { kind: "first", lease } })
      : record;
  }

  /** Adds a stop or a download that the record does not know of. */
  #withNotes(record: RunRecord): RunRecord {
    const { wishes = [], origin: _, folder, ...ended } = this.notes() ?? {};
    const isStopNew =
      wishes.length > 0 && !stopRequestOf(record) && (record.end === undefined || record.isClosed);
    const stopped = isStopNew ? { ...record, wishes: [...record.wishes, ...wishes] } : record;
    return stopped.end === undefined && ended.isDelivered ? { ...stopped, ...ended, folder } : stopped;
  }
}

/** Takes over a change of provider, or a later run on the same kept machine. */
function withChangedRun(record: RunRecord, run: Run): RunRecord {
  if (run.spec.salt === record.run?.spec.salt) return { ...record, run };
  const { task: _, end: __, isClosed: ___, isDelivered: ____, warmUntil: _____, ...same } = record;
  return withGatheredBudget({
    ...same,
    budget: undefined,
    run,
    name: run.spec.name,
    round: run.round,
  });
}

const withRaisedBudget = (record: RunRecord, { budget = 0n }: Run): RunRecord =>
  budget > (budgetOf(record) ?? budget)
    ? { ...record, budget: { ...record.budget, amount: `${budget}` } }
    : record;
