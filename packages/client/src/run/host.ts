/**
 * The platform services that the run layer depends on: a clock, a record store, locks and files.
 *
 * These interfaces let the same supervisor run in Node.js, in a browser and in tests. A host omits the optional methods
 * that it cannot support, such as delivering a result to a folder.
 */

import type { RunStatus, SourceFolder } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { Clock } from "../base/clock.ts";
import type { CheckpointBucket } from "../data/bucket-checkpoints.ts";
import type { Checkpoints } from "../data/checkpoint.ts";
import type { FetchedRun } from "../data/fetch-result.ts";
import type { CheckpointDestination, DeliveredCheckpoint } from "../data/final-checkpoint.ts";
import type { FileSelection, ResultSink } from "../data/sink.ts";
import type { LeaseOutcome } from "../model/lease-outcome.ts";
import type { RepeatableRun } from "../model/provenance.ts";
import type { Run } from "../model/run.ts";
import type { InputEncryptionOptions } from "../task/input-trees.ts";
import type { FetchedInputs } from "../task/sources/pin.ts";
import type { EarlierRuns } from "../task/sources/run-inputs.ts";
import type { SourceContext } from "../task/sources/source.ts";
import type { PreparedTask } from "../task/task.ts";
import type { Signer } from "../transport/signer.ts";
import type { GroupRecord } from "./groups/record.ts";
import type { SavedOutput } from "./read/metrics.ts";
import type { Origin, RecordHead, RunRecord } from "./record.ts";

/** The services that Node.js, a browser or a test supplies to a supervisor. */
export interface Host {
  readonly clock: Clock;
  readonly store: RecordStore;
  readonly locks: Locks;
  readonly files: HostFiles;
  /** @internal Returns the project that the user is working in, whose runs a name means first. */
  readonly here?: (() => Origin) | undefined;
  /** Called once when a controller is gone. Each of the records that has a `task` then needs a supervisor on this machine. */
  readonly onTakeover?: ((records: readonly RunRecord[]) => void) | undefined;
}

/** Stores run records. Runs from earlier releases appear as records without a `task`. */
export interface RecordStore {
  /** Returns undefined if the record is missing or damaged. Throws `VERSION_UNSUPPORTED` if a newer release wrote it. */
  load(id: Hex): Promise<RunRecord | undefined>;
  /** Writes the record atomically. */
  save(record: RunRecord): Promise<void>;
  /** Skips records that a newer release wrote. With `isStrict`, which is used before ordering, it throws instead. */
  all(isStrict: boolean): Promise<RunRecord[]>;
  /** Like `all`, but returns summaries without reading each record. If a store lacks this method, `all` is used. */
  heads?(isStrict: boolean): Promise<RecordHead[]>;
  /** @internal Calls `onChange` with the id of each record that any process saves, until the signal aborts. It may miss some. */
  watch?(onChange: (id: Hex) => void, signal: AbortSignal): void;
  /** @internal */
  readonly groups: GroupStore;
  /** Returns what an earlier release stored about a run that another machine ordered. */
  notesOf?(taskId: Hex): Partial<RunRecord> | undefined;
  /** @internal `load` returns undefined for a missing or unreadable list. Without one, only the chain's history ranks providers. */
  readonly outcomes?: { load(): Promise<OutcomeLog | undefined>; save(log: OutcomeLog): Promise<void> };
}

/** @internal Stores group records. It returns the same object until a record changes, so that callers can cache by it. */
export interface GroupStore {
  /** Returns undefined if the record is missing or unreadable. */
  load(id: string): Promise<GroupRecord | undefined>;
  /** Writes the record atomically. Throws `VERSION_UNSUPPORTED` instead of replacing a newer release's. */
  save(group: GroupRecord): Promise<void>;
  /** Returns the groups that have templates. See `RecordStore` for `isStrict`. */
  open(isStrict: boolean): Promise<GroupRecord[]>;
}

/** The recent outcomes of leases in one market, each with the key that ordered or funded its run. */
export interface OutcomeLog {
  readonly outcomes: readonly (LeaseOutcome & { readonly account: Address })[];
}

export type ReleaseLock = () => void;

/** The process or browser tab that holds a lock. */
export interface LockHolder {
  readonly pid?: number | undefined;
  /** The file that receives the process's output, if it runs in the background. */
  readonly logFile?: string | undefined;
  /** True if the holder is a managed run's controller rather than a local process. */
  readonly isController?: boolean | undefined;
}

/** Locks shared by a machine's processes or a browser's tabs. A lock is released when its holder exits. */
export interface Locks {
  /** Waits for a lock. `onHeld` is called while someone else holds it, and may throw to stop waiting. */
  take(
    name: string,
    waiting?: { signal?: AbortSignal | undefined; onHeld?(holder: LockHolder): void },
  ): Promise<ReleaseLock>;
  holderOf(name: string): Promise<LockHolder | undefined>;
  /** Makes the caller the run's only supervisor. Returns undefined if the run already has one. */
  supervise(record: RunRecord): Promise<ReleaseLock | undefined>;
  supervisorOf(record: RunRecord): Promise<LockHolder | undefined>;
}

/**
 * A result that has been downloaded to this machine and verified.
 *
 * @example
 * const { delivery } = await run.result();
 * if (delivery) console.log(`The output is in ${delivery.outputPath}.`);
 */
export interface Delivery extends FetchedRun {
  readonly folder: string;
  readonly outputPath: string;
  readonly logPath: string;
  /** What CHECKPOINT_DIR held at the end of a success. */
  readonly checkpoint?: DeliveredCheckpoint | undefined;
  /** The receipt, with which `dekuper verify` checks the output without a key. */
  readonly receiptPath?: string | undefined;
  /** The folder with the logs from the providers that the run moved away from. */
  readonly earlierLogsPath?: string | undefined;
  /** Address of the copy at the task's `output.to`. */
  readonly copiedTo?: string | undefined;
  /** True if the log was left out of the copy at `output.to`, because that location is publicly readable. */
  readonly isLogWithheld?: boolean | undefined;
  /** The files that were left out of a public copy, because they contain a secret of the run. */
  readonly withheldFiles?: readonly string[] | undefined;
}

export interface DeliveryOptions {
  readonly signer: Signer;
  /** The destination. Defaults to the folder in the run's record. */
  readonly folder?: string | undefined;
  /** Downloads and verifies the result. Without a place for it, a final checkpoint goes among the run's copies. */
  fetch(sink: ResultSink, checkpoint?: CheckpointDestination): Promise<FetchedRun>;
  onProgress(doing: string, done: number, total: number): void;
  readonly signal?: AbortSignal | undefined;
}

/** A file of a result. `path` is relative to the working folder, or begins with `/output/`. */
export interface WrittenFile {
  readonly path: string;
  /** Unix time, milliseconds. */
  readonly mtime: number;
}

/** Local storage for the inputs, outputs, checkpoints and logs of runs. */
export interface HostFiles extends InputEncryptionOptions {
  /** True if processes do not share their copies, so even a process that only watches a run must make its own. */
  readonly arePrivate?: boolean;
  /** Returns the result folder to use if the user has not chosen one. */
  defaultFolder?(record: RunRecord): string;
  /** Throws `PATH_INVALID` if the folder cannot be used for the result of a task with this salt. */
  requireFree?(folder: string, salt: Hex | undefined): Promise<void>;
  /** Opens a sink for a run's output. `folder` overrides the folder in the record. */
  output(record: RunRecord, folder?: string): Promise<ResultSink>;
  /** Opens any folder for some of a run's files. */
  plainFolder?(folder: string, selection: FileSelection): ResultSink;
  /** Returns what has been written to the `output` sink so far. */
  outputCopy: (record: RunRecord) => ReturnType<NonNullable<ResultSink["copy"]>>;
  /** @internal Lists the files in the `output` sink quickly. For a very large result, it may look only for the `wanted` paths. */
  writtenFiles?(record: RunRecord, wanted: readonly string[]): Promise<WrittenFile[]>;
  checkpoints(record: RunRecord): Checkpoints;
  /**
   * Deletes all of a run's checkpoints, those that its unpacked final checkpoint replaces, the second newest, or only the
   * leftovers of an interrupted copy. It never touches a result folder.
   */
  dropCheckpoints?(record: RunRecord, which: "all" | "unpacked" | "previous" | "partial"): Promise<void>;
  /** Throws if the local copies are not enough to continue the run at another provider. */
  requireCopies?(record: RunRecord): void;
  /** False while the host keeps only part of what the run saves. Default: true. */
  holdsAllCopies?(id: Hex): boolean;
  bucket?(address: string): CheckpointBucket;
  /** Copies a task's inputs, because the user may edit the originals during the run. */
  saveInputs(id: Hex, inputs: SourceFolder): Promise<void>;
  loadInputs(record: RunRecord): Promise<SourceFolder | undefined>;
  dropInputs(id: Hex): Promise<void>;
  /** @internal Deletes all copies of these runs outside their result folders, except those that the `open` runs share. */
  erase(records: readonly RunRecord[], open: readonly RunRecord[]): Promise<void>;
  /** Returns this machine's current login for Hugging Face. */
  hubLogin?: SourceContext["hubLogin"];
  pinInputs(context: SourceContext): Promise<FetchedInputs>;
  /** Rebuilds a run's task from what an earlier release stored. */
  rebuildTask?(
    record: RunRecord,
    runs: EarlierRuns & Signer,
    signal?: AbortSignal,
  ): Promise<PreparedTask | undefined>;
  /** Returns the logs from the providers that a run moved away from, oldest first. */
  earlierLogs?(
    run: Run,
    signer: Signer,
    signal: AbortSignal,
    onMissing?: (message: string) => void,
  ): Promise<{ readonly rank: number; read(): Promise<Uint8Array> }[]>;
  /** Opens the local copy of a run's output for reading. */
  savedOutput?(record: RunRecord): SavedOutput | undefined;
  /** @internal Returns the hosts of the default package index, if this machine knows them. */
  indexHosts?(): Promise<readonly string[] | undefined>;
  /** Called with each new status from a run's providers, which includes the size of their snapshots. */
  onStatus?(record: RunRecord, sites: readonly (RunStatus | undefined)[]): void;
  /** Called after a move, while the former provider still has its logs. */
  onMoved?(record: RunRecord, signer: Signer, signal?: AbortSignal): Promise<unknown>;
  /**
   * Imports the copies that a run's controller held, and returns the run's folder. `fetch` downloads the copies and
   * returns their path within the sink.
   */
  inherit?(record: RunRecord, fetch: (sink: ResultSink) => Promise<string>): Promise<string>;
  /** @internal Writes what ran into a result folder. */
  saveProvenance?(folder: string, run: RepeatableRun): Promise<void>;
  /** Downloads a result to its destination. Without this method, results stay at the providers until the user asks. */
  deliver?(record: RunRecord, delivering: DeliveryOptions): Promise<Delivery>;
}
