/**
 * Compatibility with the state of releases up to 0.2.0, which spread a run over three files: `TASK.json`, `kept/TASK.json`
 * and `notes/TASK.json`. This module converts those legacy files into run records. It also keeps them up to date, because
 * a process of such a release may still be following the run.
 */
import { join } from "node:path";
import type { DekuperError, EndReason, Outcome } from "@dekuper/protocol";
import { endedBecause } from "@dekuper/protocol";
import type { Hex } from "viem";
import { canBeMined } from "../../lease/order/mining.ts";
import { describeEnd, describeStop } from "../../model/end-messages.ts";
import { endKindOf } from "../../model/ends.ts";
import { encodeRecord, isUnreadableRecord, type RecordFormat } from "../../model/record-format.ts";
import type { Run } from "../../model/run.ts";
import {
  fromStoredRun as runOfStored,
  STORED_RUN_FORMAT,
  type StoredRun,
  toStoredRun,
} from "../../model/stored-run.ts";
import { newRecord, withPhase } from "../../run/phase.ts";
import { type RunRecord, runOf, type StopRequest, stopRequestOf } from "../../run/record.ts";
import { isConcealed } from "../../run/secrets.ts";
import type { ProcessIdentity } from "../processes.ts";
import { readRecord, tryReadRecord, writeRecord } from "../record-file.ts";

interface LegacyFollowState {
  /** The result folder, or an empty string if the result is not wanted. */
  readonly folder: string;
  /** True if the run must not continue, because its result has been downloaded or the user has stopped it. */
  readonly isSettled: boolean;
  readonly outcome?: Outcome | undefined;
  readonly keepsUntil?: number | undefined;
  readonly follower?: ProcessIdentity | undefined;
  readonly logFile?: string | undefined;
}

const FOLLOW_STATE_FORMAT: RecordFormat<LegacyFollowState> = {
  name: "record of a followed run",
  version: 1,
  fields: {
    folder: "string",
    isSettled: "boolean",
    outcome: "string?",
    keepsUntil: "number?",
    follower: "object?",
    logFile: "string?",
  },
};

interface LegacyRunNotes extends Pick<RunRecord["origin"], "file" | "project" | "startedIn"> {
  readonly ended?: EndReason | undefined;
  readonly isStopped?: boolean | undefined;
}

const NOTES_FORMAT: RecordFormat<LegacyRunNotes> = {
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

/**
 * A run in the legacy format. `copyOf` identifies the record that it mirrors. Earlier releases preserve that field when
 * they change the run.
 */
type LegacyRunCopy = StoredRun & {
  readonly copyOf?: { readonly id: Hex; readonly round: number; readonly state: string };
};

/** A feature that no node supports. Requiring it stops an earlier release from ordering a task without the task's secrets. */
const SECRETS_GUARD_FEATURE = "secrets-of-a-newer-client";

const runFingerprintOf = ({ orders, round }: Pick<Run, "orders" | "round">): string =>
  `${orders.length} ${round ?? 1}`;

export type SupervisorProcess = Pick<LegacyFollowState, "follower" | "logFile">;

export class LegacyRecords {
  readonly #folder: string;
  readonly #onUnreadable: ((error: DekuperError) => void) | undefined;

  constructor(folder: string, onUnreadable?: (error: DekuperError) => void) {
    this.#folder = folder;
    this.#onUnreadable = onUnreadable;
  }

  /** Returns the record of a run that only an earlier release has stored. Throws as `readRecord` does. */
  read(taskId: Hex, isStrict: boolean): RunRecord | undefined {
    const stored: LegacyRunCopy | undefined = readRecord(STORED_RUN_FORMAT, this.#path("", taskId));
    if (stored === undefined) return undefined;
    const run = this.#runOf(stored, taskId);
    const [lease] = run.leases.toSorted((one, other) => other.orderBefore - one.orderBefore) as [
      Run["leases"][0],
    ];
    const createdAt = lease.orderBefore * 1000;
    const known = {
      id: taskId,
      consumer: run.consumer,
      name: run.spec.name,
      createdAt,
      run,
      round: run.round,
    };
    const record = newRecord({ ...known, ...this.notesOf(taskId, isStrict) });
    const isOrdering =
      record.folder === undefined && !record.isClosed && run.orders.length === 1 && !run.round;
    return isOrdering && canBeMined(lease, Date.now() / 1000)
      ? withPhase({ ...record, pending: { kind: "first", lease } })
      : record;
  }

  /** Reads the record fields stored in `kept/TASK.json` and `notes/TASK.json`. Undefined if neither file exists. */
  notesOf(taskId: Hex, isStrict = false): Partial<RunRecord> | undefined {
    const following = tryReadRecord(FOLLOW_STATE_FORMAT, this.#path("kept", taskId), (error) => {
      if (isStrict && error.code === "VERSION_UNSUPPORTED") throw error;
      this.#onUnreadable?.(error);
    });
    const notes = tryReadRecord(NOTES_FORMAT, this.#path("notes", taskId), this.#onUnreadable);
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

  /** Merges in the changes that an earlier release has made to the run since the record was saved. */
  merge(record: RunRecord): RunRecord {
    const { run } = record;
    if (run === undefined || record.phase === "ended") return record;
    const stored: LegacyRunCopy | undefined = tryReadRecord(STORED_RUN_FORMAT, this.#path("", run.taskId));
    if (stored?.copyOf?.id !== record.id) return record;
    let merged = record;
    if (stored.copyOf.state !== runFingerprintOf(stored)) {
      const changed = this.#runOf(stored, run.taskId);
      const isRerun = changed.spec.salt !== run.spec.salt;
      const anew = {
        task: undefined,
        end: undefined,
        isClosed: undefined,
        isDelivered: undefined,
        warmUntil: undefined,
      };
      merged = {
        ...merged,
        run: changed,
        ...(isRerun && { ...anew, name: changed.spec.name, round: changed.round }),
      };
    } else if (run.budget !== undefined && BigInt(stored.budget ?? 0) > run.budget)
      merged = { ...merged, run: { ...run, budget: BigInt(stored.budget ?? 0) } };
    const { wishes = [], origin: _, folder, ...ended } = this.notesOf(run.taskId) ?? {};
    if (!stopRequestOf(merged) && (merged.end === undefined || merged.isClosed))
      merged = { ...merged, wishes: [...merged.wishes, ...wishes] };
    if (merged.end === undefined && ended.isDelivered) merged = { ...merged, ...ended, folder };
    return withPhase(merged);
  }

  followerOf(taskId: Hex): SupervisorProcess {
    return tryReadRecord(FOLLOW_STATE_FORMAT, this.#path("kept", taskId)) ?? {};
  }

  /** Updates whichever of the three legacy files have changed. `isShared` means that an earlier release is following the run. */
  write(record: RunRecord, { follower, logFile }: SupervisorProcess, isShared: boolean): void {
    const { id, round = 1, run, pending, origin, end, folder = "" } = record;
    const taskId = runOf(record)?.taskId;
    if (taskId === undefined || (pending !== undefined && pending.before === undefined)) return;
    const stored: LegacyRunCopy | undefined = tryReadRecord(STORED_RUN_FORMAT, this.#path("", taskId));
    if ((stored?.copyOf?.round ?? 0) > round) return;
    if (run !== undefined) {
      const own = toStoredRun(run);
      const guarded = isConcealed(run.spec)
        ? { specNeeds: [...(own.specNeeds ?? []), SECRETS_GUARD_FEATURE] }
        : {};
      const spec = isShared && stored?.spec.salt === run.spec.salt ? { spec: stored.spec } : guarded;
      const copy: LegacyRunCopy = { ...own, ...spec, copyOf: { id, round, state: runFingerprintOf(run) } };
      this.#replace(STORED_RUN_FORMAT, this.#path("", taskId), copy);
    }
    const stop = stopRequestOf(record);
    const isSettled = stop !== undefined || record.isClosed === true;
    const [outcome, keepsUntil] = record.isDelivered
      ? [end?.outcome, stop ? undefined : record.warmUntil]
      : [];
    this.#replace(FOLLOW_STATE_FORMAT, this.#path("kept", taskId), {
      folder,
      isSettled,
      outcome,
      keepsUntil,
      follower,
      logFile,
    });
    const { file, project, startedIn } = origin;
    const notes = {
      file,
      project,
      startedIn,
      ended: stop?.why ?? end?.ended,
      isStopped: stop?.settledAt === undefined ? undefined : true,
    };
    this.#replace(NOTES_FORMAT, this.#path("notes", taskId), notes);
  }

  /** Writes a file if its content has changed, but never overwrites a file from a newer release. */
  #replace<Value>(format: RecordFormat<Value>, path: string, value: Value): void {
    try {
      const stored = tryReadRecord(format, path);
      if (stored === undefined || encodeRecord(format, stored).text !== encodeRecord(format, value).text)
        writeRecord(format, path, value);
    } catch (error) {
      if (!isUnreadableRecord(error)) throw error;
    }
  }

  #runOf({ copyOf: _, specNeeds, ...stored }: LegacyRunCopy, taskId: Hex): Run {
    const needs = specNeeds?.filter((need) => need !== SECRETS_GUARD_FEATURE);
    return runOfStored({ ...stored, ...(needs?.length && { specNeeds: needs }) }, this.#path("", taskId));
  }

  #path(folder: string, taskId: Hex): string {
    return join(this.#folder, folder, `${taskId}.json`);
  }
}
