import type { RunStatus, SourceFolder } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Clock } from "../base/clock.ts";
import type { CheckpointBucket } from "../data/bucket-checkpoints.ts";
import type { Checkpoints } from "../data/checkpoint.ts";
import type { FetchedRun } from "../data/fetch-result.ts";
import type { ResultSink } from "../data/sink.ts";
import type { Run } from "../model/run.ts";
import type { Sealing } from "../task/input-trees.ts";
import type { FetchedInputs } from "../task/sources/pin.ts";
import type { EarlierRuns } from "../task/sources/run-inputs.ts";
import type { SourceContext } from "../task/sources/source.ts";
import type { PreparedTask } from "../task/task.ts";
import type { Signer } from "../transport/signer.ts";
import type { SavedOutput } from "./read/metrics.ts";
import type { RecordHead, RunRecord } from "./record.ts";

/** What Node, a browser or a test supplies to a supervisor. */
export interface Host {
  readonly clock: Clock;
  readonly store: RecordStore;
  readonly locks: Locks;
  readonly files: Files;
  /** Is told once that a controller is gone. Those of its records that have their task need a supervisor here. */
  readonly onTakeover?: ((records: readonly RunRecord[]) => void) | undefined;
}

/** It also gives the runs of earlier releases, as records without `task`. */
export interface RecordStore {
  /** Undefined if the record is missing or damaged. Throws `VERSION_UNSUPPORTED` for one of a newer release. */
  load(id: Hex): Promise<RunRecord | undefined>;
  /** Writes it whole or not at all. */
  save(record: RunRecord): Promise<void>;
  /** Leaves out the records of a newer release. With `isStrict`, as before an order, it throws for them. */
  all(isStrict: boolean): Promise<RunRecord[]>;
  /** Does the same as `all` without reading each record. A store that lacks it is read whole. */
  heads?(isStrict: boolean): Promise<RecordHead[]>;
  /** Returns what an earlier release has noted of a run that another machine has ordered. */
  notesOf?(taskId: Hex): Partial<RunRecord> | undefined;
}

export type Release = () => void;

/** The process or the tab that has a lock. */
export interface Holder {
  readonly pid?: number | undefined;
  /** What it prints, if it runs in the background. */
  readonly logFile?: string | undefined;
  /** True for the controller of a managed run, which is no process of this machine. */
  readonly isController?: boolean | undefined;
}

/** Locks between the processes of a machine, or the tabs of a browser. A lock ends with its holder. */
export interface Locks {
  /** Waits for a lock. `onHeld` is called while another holder has it, and may throw to end the wait. */
  take(
    name: string,
    waiting?: { signal?: AbortSignal | undefined; onHeld?(holder: Holder): void },
  ): Promise<Release>;
  holderOf(name: string): Promise<Holder | undefined>;
  /** Makes the caller a run's only supervisor. Returns undefined if it has one. */
  supervise(record: RunRecord): Promise<Release | undefined>;
  supervisorOf(record: RunRecord): Promise<Holder | undefined>;
}

/** A verified result on this machine. */
export interface Delivery extends FetchedRun {
  readonly folder: string;
  readonly outputPath: string;
  readonly logPath: string;
  /** The folder of the logs from before its moves. */
  readonly earlierLogsPath?: string | undefined;
  /** Address of the copy at the task's `output.to`. */
  readonly copiedTo?: string | undefined;
  /** That copy has no log, because everyone can read it. */
  readonly isLogWithheld?: boolean | undefined;
}

export interface Delivering {
  readonly signer: Signer;
  /** Default: the record's. */
  readonly folder?: string | undefined;
  /** Downloads and verifies the result. */
  fetch(sink: ResultSink): Promise<FetchedRun>;
  onProgress(doing: string, done: number, total: number): void;
  readonly signal?: AbortSignal | undefined;
}

/** The data of runs on this machine. */
export interface Files extends Sealing {
  /** True if each process has copies of its own. Then one that only looks on makes them too. */
  readonly arePrivate?: boolean;
  /** Returns where a run's result goes, unless the user has said so. */
  defaultFolder?(record: RunRecord): string;
  /** Throws `PATH_INVALID` if a folder cannot take the result of a task with this salt. */
  requireFree?(folder: string, salt: Hex | undefined): Promise<void>;
  /** Opens the place for a run's output. `folder`: another one than the record's. */
  output(record: RunRecord, folder?: string): Promise<ResultSink>;
  /** Returns what `output` has got so far. */
  outputCopy: (record: RunRecord) => ReturnType<NonNullable<ResultSink["copy"]>>;
  checkpoints(record: RunRecord): Checkpoints;
  /** Deletes a run's checkpoints: all, the one before the newest, or only what an interrupted copy has left. */
  dropCheckpoints?(record: RunRecord, which: "all" | "previous" | "partial"): Promise<void>;
  /** Throws if this machine's copies cannot carry a run to another provider. */
  requireCopies?(record: RunRecord): void;
  bucket?(address: string): CheckpointBucket;
  /** Copies a task's inputs, which the user may edit while it runs. */
  saveInputs(id: Hex, inputs: SourceFolder): Promise<void>;
  loadInputs(record: RunRecord): Promise<SourceFolder | undefined>;
  dropInputs(id: Hex): Promise<void>;
  pinInputs(context: SourceContext): Promise<FetchedInputs>;
  /** Makes the task of a run from what an earlier release has stored. */
  formerTask?(
    record: RunRecord,
    runs: EarlierRuns & Signer,
    signal?: AbortSignal,
  ): Promise<PreparedTask | undefined>;
  /** Returns the logs from before a run's moves, the oldest first. */
  earlierLogs?(
    run: Run,
    signer: Signer,
    signal: AbortSignal,
    onMissing?: (message: string) => void,
  ): Promise<{ readonly rank: number; read(): Promise<Uint8Array> }[]>;
  /** Opens the local copy of a run's output for reading. */
  savedOutput?(record: RunRecord): SavedOutput | undefined;
  /** Called with each new status of a run's providers, which has the sizes of what they have saved. */
  onStatus?(record: RunRecord, sites: readonly (RunStatus | undefined)[]): void;
  /** Called after a move, while the former provider still has its logs. */
  onMoved?(record: RunRecord, signer: Signer, signal?: AbortSignal): Promise<unknown>;
  /** Takes the copies that a run's controller has held. `fetch` downloads them, and returns their path in the sink. Returns the run's folder. */
  inherit?(record: RunRecord, fetch: (sink: ResultSink) => Promise<string>): Promise<string>;
  /** Brings a result to where it goes. Without this, results stay with their providers until the user asks. */
  deliver?(record: RunRecord, delivering: Delivering): Promise<Delivery>;
}
