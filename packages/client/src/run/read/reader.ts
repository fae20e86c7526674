/**
 * The one place that reads a run: its state, logs, metrics, advice and files.
 *
 * `RunHandle` offers these to programs, and the command and the app display the same answers. The knowledge is spread over the chain, the
 * local record, local copies and the providers, and any of them may be missing; the reader knows which to ask. It works for the runs of
 * other machines too, creates no record, and never becomes a run's supervisor.
 */

import {
  type Alert,
  DekuperError,
  type FoundCurves,
  isDekuperError,
  isTableFile,
  jobRefOf,
  joinAlerts,
  mayHoldMetrics,
  type RunNote,
  type RunStatus,
  type SearchOptions,
} from "@dekuper/protocol";
import { poll } from "../../base/polling.ts";
import type { DownloadSummary } from "../../data/download.ts";
import { fetchIncidents } from "../../data/fetch-incidents.ts";
import { type FetchedRun, fetchRun } from "../../data/fetch-result.ts";
import { fetchSpec } from "../../data/fetch-spec.ts";
import { acknowledgeResult, type SiteStatuses } from "../../data/final-checkpoint.ts";
import { printable } from "../../data/layout.ts";
import type { ResultSink } from "../../data/sink.ts";
import { fetchCheckpoint } from "../../lease/resume/fetch-checkpoint.ts";
import { fetchLastOutput } from "../../lease/resume/fetch-last-output.ts";
import type { SavedWorkOptions } from "../../lease/resume/find-saved.ts";
import type { LogEvent } from "../../lease/watch/logs.ts";
import { watchRun } from "../../lease/watch/watch.ts";
import type { RunEvent } from "../../lease/watch/watch-options.ts";
import { describeEnd } from "../../model/end-messages.ts";
import { type EndKind, type EndReport, endKindOf } from "../../model/ends.ts";
import type { Incident } from "../../model/incidents.ts";
import type { RepeatableRun } from "../../model/provenance.ts";
import { type KnownRun, leaseAt, type NodeLeaseRef, totalWorkersOf } from "../../model/run.ts";
import { incompleteResultError, judgeEnd } from "../../model/verdict.ts";
import { mergeSiteStatuses } from "../../model/whole-status.ts";
import type { LogPiece } from "../../transport/connections.ts";
import { askStatus } from "../../transport/status.ts";
import type { Account, AccountSigner } from "../account.ts";
import { findRunThatWrote } from "../after/earlier-files.ts";
import { restoreCurves } from "../deletion/retained-curves.ts";
import { diagnoseResume, type FailedResume } from "../failed-resume.ts";
import { rotationWarningsOf, withCurrentTrust } from "../health/current-trust.ts";
import { bucketOf } from "../managed/bucket.ts";
import { listingSink } from "../memory/copies.ts";
import { readNote } from "../note.ts";
import type { InternalOverview, RunOverview } from "../overview.ts";
import { type ProvenanceOptions, readProvenance } from "../provenance/read.ts";
import { isLaunchedHere, type RunEnd, type RunRecord } from "../record.ts";
import { hasSavedWork } from "../saved-work.ts";
import { withSignedEnd } from "../steps/finish.ts";
import { shortIdOf } from "../submission.ts";
import { type Advice, diagnose } from "./advice.ts";
import { hasChanged } from "./changes.ts";
import { type RunDetails, readDetails } from "./details.ts";
import { hasOwnError, type LastError, lastErrorIn } from "./last-error.ts";
import { readLogs } from "./logs.ts";
import { type Metrics, outputInMemory, type SavedOutput, searchOutput } from "./metrics.ts";
import { readStacks, type StacksOfWorker } from "./stacks.ts";
import { findDeletedResumed, readTraining, type Training, type TrainingRun } from "./training.ts";

/** Enough of a log's end to hold a traceback's last line, even with torchrun's report after it. */
const LOG_TAIL_BYTES = 16_384;
const RECORD_POLL_MS = 250;

export interface LogOptions {
  /** The workers whose logs to read. Default: all. */
  readonly ranks?: readonly number[] | undefined;
  /** Keeps reading until the run has ended, also at the providers that it moves to. */
  readonly follow?: boolean | undefined;
  /** Called if a part of the log is unavailable. */
  readonly onWarning?: ((message: string) => void) | undefined;
}

interface SourceOptions extends Pick<LogOptions, "onWarning"> {
  /** Reads only this machine's copies, and asks no provider. */
  readonly isLocalOnly?: boolean | undefined;
  /** True if the user has deleted the result's folder, so that only the providers have the log. */
  readonly isFolderMissing?: boolean | undefined;
}

interface CurveOptions extends SearchOptions, SourceOptions {
  readonly fetchesFiles?: boolean | undefined;
}

export class RunReader {
  /** The run as it was when the reader was made. */
  readonly run: RunOverview;
  /** The key that ordered the run, with its connections. Providers answer only that key. */
  readonly access: AccountSigner;
  readonly #run: InternalOverview;
  readonly #account: Account;
  readonly #signal: AbortSignal;
  #workerCount: number | undefined;

  constructor(account: Account, run: InternalOverview, signal: AbortSignal = new AbortController().signal) {
    this.run = run;
    this.#run = run;
    this.access = account.access(run.consumer);
    this.#account = account;
    this.#signal = signal;
  }

  details(): Promise<RunDetails> {
    return readDetails(this.#account, this.run, this.#signal);
  }

  /** Returns the status of the whole run. Unlike `details`, it throws if a provider does not answer. */
  async status(): Promise<RunStatus | undefined> {
    return mergeSiteStatuses(
      await Promise.all(this.run.leases.map((lease) => askStatus(this.access.links, lease, this.#signal))),
    );
  }

  /** Returns what is wrong with the training, according to the providers that answer. */
  async alerts(): Promise<Alert[]> {
    const answers = await Promise.allSettled(
      this.run.leases.map((lease) => askStatus(this.access.links, lease, this.#signal)),
    );
    return joinAlerts(
      answers.flatMap((answer) => (answer.status === "fulfilled" && answer.value.alerts) || []),
    );
  }

  /** Returns where the Python threads of some workers are, by default of all. */
  async stacks(workers?: readonly number[]): Promise<StacksOfWorker[]> {
    if (this.run.leases.length === 0) throw new DekuperError("WRONG_STATE", "The run has no provider.");
    requireNotSuperseded(this.#run);
    const count = await this.workerCount();
    return readStacks(
      this.access.links,
      this.run,
      { workers: workers ?? [...Array(count).keys()], count },
      this.#signal,
    );
  }

  /** Returns the run's settings and origin, without its secrets. */
  note(): Promise<RunNote | undefined> {
    return readNote(this.#account, this.run, this.#signal);
  }

  /** Returns what the run ran: its command, variables, commit, inputs, packages and machine. */
  provenance(options: Omit<ProvenanceOptions, "signal"> = {}): Promise<RepeatableRun | undefined> {
    return readProvenance(this.#account, this.#run, { ...options, signal: this.#signal });
  }

  /** Returns the run together with those that it resumes. */
  training(): Promise<Training> {
    return readTraining(this.#account, this.run, this.#signal);
  }

  /** Returns the run that this one resumes, if that is deleted. */
  deletedResumed(note: TrainingRun["note"]): Promise<RunOverview | undefined> {
    return findDeletedResumed(this.#account, { run: this.run, note });
  }

  /** Returns the run with a condition for each billed node that has lost trust. */
  withCurrentTrust(): Promise<RunOverview> {
    return withCurrentTrust(this.#account, this.run);
  }

  /** Names the secrets to rotate, because a node that knows them is revoked or blocked. */
  rotationWarnings(): Promise<string[]> {
    return rotationWarningsOf(this.#account, this.run);
  }

  /** Tells whether `run` is out of date. */
  hasChanged(): Promise<boolean> {
    return hasChanged(this.#account, this.run);
  }

  /** Tells whether the run has saved anything to resume from, without asking its providers. */
  async hasSavedWork(): Promise<boolean> {
    const { record } = this.#run;
    return record !== undefined && hasSavedWork(this.#account, record);
  }

  /** Returns the places that may hold the run's saves: its providers, this machine's copies and its bucket. */
  saveSources(): Pick<SavedWorkOptions, "run" | "checkpoints" | "bucket"> {
    const { record } = this.#run;
    const { files } = this.#account.host;
    return {
      run: record?.run ?? this.run,
      checkpoints: record && files.checkpoints(record),
      bucket: record?.run && bucketOf(files, record),
    };
  }

  /** Returns the folder into which the result was downloaded, unless a later run has taken it. */
  async resultFolder(): Promise<string | undefined> {
    const { record } = this.#run;
    const copy = record?.isDelivered && (await this.#account.host.files.outputCopy(record));
    return copy && copy.salt === record.run?.spec.salt ? record.folder : undefined;
  }

  /** Returns the folder into which the result has gone or will go, if the host has folders. */
  destination(): string | undefined {
    const { record } = this.#run;
    return record && (record.folder ?? this.#account.host.files.defaultFolder?.(record));
  }

  /** Finds the newest earlier run of the project that wrote a path which this run missed. */
  async findWriter(path: string): ReturnType<typeof findRunThatWrote> {
    const { record } = this.#run;
    return record && findRunThatWrote(this.#account, record, path);
  }

  /** Returns undefined unless the command failed as soon as it started with saved files. */
  failedResume(): Promise<FailedResume | undefined> {
    return diagnoseResume(this.#account, this.run, this.#signal);
  }

  /** Returns the run with its current leases, which change when it moves. */
  async current(): Promise<KnownRun> {
    return (await this.#record())?.run ?? { taskId: this.run.taskId, leases: this.run.leases };
  }

  async workerCount(): Promise<number> {
    const { record, leases } = this.#run;
    if (record?.run !== undefined) return totalWorkersOf(record.run);
    if (leases.length === 0) return 1;
    const lease = leaseAt(this.run, 0);
    this.#workerCount ??=
      leases.length *
      Math.max(
        1,
        (await this.access.links.ask(lease.node, "status", jobRefOf(lease), this.#signal)).workers.length,
      );
    return this.#workerCount;
  }

  /** Reads the logs from the beginning, including those from before a move. It awaits `onEvent`, which gives backpressure. */
  async logs(
    { ranks: wanted, follow = false, onWarning }: LogOptions,
    onEvent: (event: LogEvent) => unknown,
  ): Promise<void> {
    const { run, access } = this;
    const signal = this.#signal;
    const workers = await this.workerCount();
    const ranks = wanted ?? [...Array(workers).keys()];
    const unknown = ranks.find((rank) => !Number.isInteger(rank) || rank < 0 || rank >= workers);
    if (unknown !== undefined)
      throw new DekuperError("USAGE", `The run has no worker ${unknown}.`, {
        hint: `Its ranks are 0 to ${workers - 1}.`,
      });
    const launched = run.local?.launched;
    const earlier =
      launched && (await this.#account.host.files.earlierLogs?.(launched, access, signal, onWarning));
    for (const { rank, read } of earlier ?? [])
      if (ranks.includes(rank)) await onEvent({ kind: "log", rank, offset: 0, bytes: await read() });
    const onPiece = async (rank: number, piece: LogPiece, skipped: number): Promise<void> => {
      if (skipped > 0) await onEvent({ kind: "gap", rank, bytes: skipped });
      await onEvent({ kind: "log", rank, ...piece });
    };
    await readLogs(access.links, run, { ranks, workers, follow, signal, onPiece }, (...args) =>
      this.#nextLease(...args),
    );
  }

  /**
   * Finds the curves in the local copy of the output, and in the log. With `fetchesFiles`, the providers' files stand in for
   * a copy that this machine lacks.
   */
  async curves(options: CurveOptions = {}): Promise<FoundCurves> {
    const { deletion } = this.#run.record ?? {};
    if (deletion !== undefined) return restoreCurves(deletion.curves ?? [], options);
    const saved = this.#savedOutput();
    const { isSuperseded, leases } = this.run;
    const isFolderMissing =
      options.fetchesFiles &&
      !isSuperseded &&
      leases.length > 0 &&
      (await saved.paths()).length === 0 &&
      !(await saved.log?.(1));
    const output =
      isFolderMissing || !this.#account.host.files.savedOutput ? await this.#metricsFiles(options) : saved;
    return searchOutput({ ...output, log: () => this.#firstLog({ isFolderMissing, ...options }) }, options);
  }

  async metrics(wanted: readonly string[] = [], options: CurveOptions = {}): Promise<Metrics> {
    return (await this.curves({ ...options, wanted })).curves;
  }

  async advice(kind: EndKind | undefined, options: SourceOptions = {}): Promise<Advice | undefined> {
    if (kind === undefined || kind === "succeeded") return undefined;
    const { record, order, leases } = this.#run;
    let { spec } = record?.run ?? record?.task ?? {};
    if (spec === undefined && leases[0] && !options.isLocalOnly)
      spec = await fetchSpec({ ...this.access, lease: leases[0], order, signal: this.#signal });
    if (spec === undefined) return undefined;
    const needsLog = kind === "failed" || kind === "time-limit" || kind === "idle";
    const incidents = needsLog ? await this.incidents(options) : [];
    // The limit that ended a run is known without its log, so a silent provider must not cost that advice.
    const source = kind === "failed" ? options : { onWarning: () => undefined, ...options };
    const log = needsLog ? await this.#failureLog(incidents, source) : "";
    const failure = { kind, spec, record, incidents, log, extendedSeconds: this.run.extendedSeconds };
    const advice = diagnose(failure);
    if (advice?.kind !== "host") return advice;
    return diagnose({ ...failure, indexHosts: await this.#account.host.files.indexHosts?.() });
  }

  /** Returns the error with which a failed command ended. */
  async lastError(options: SourceOptions = {}): Promise<LastError | undefined> {
    const incidents = await this.incidents(options);
    return lastErrorIn(await this.#failureLog(incidents, options), incidents);
  }

  /** Yields the status and logs of a run that has already ended, for which a supervisor emits no events. */
  async *replay(output: ResultSink): AsyncGenerator<RunEvent, void, undefined> {
    yield* watchRun({ ...this.access, run: await this.current(), output, signal: this.#signal });
  }

  /**
   * Returns how the run ended. It prefers the record, unless another machine ordered the run and its provider has a result.
   * If the result came too late for the supervisor, it corrects the record.
   */
  async end(status: EndReport | undefined, message?: string): Promise<Pick<RunEnd, "kind" | "words">> {
    let record = await this.#record();
    if (record !== undefined && withSignedEnd(record, status) !== record)
      record = await this.#account.update(record.id, (latest) => withSignedEnd(latest, status));
    const { end, foreign } = record ?? {};
    if (end?.words && (foreign === undefined || status?.result === undefined)) return end;
    return { kind: endKindOf(status), words: message || describeEnd(status) };
  }

  /**
   * Downloads the signed result, or the last snapshot of the output if `status` has no result. Returns undefined if there is neither.
   * The providers keep their copies for the full time, until `confirmDownload`.
   */
  async preview(
    status: RunStatus | undefined,
    sink: ResultSink,
    onProgress?: (done: number, total: number) => void,
  ): Promise<(DownloadSummary & Partial<Pick<FetchedRun, "receiptProblem" | "missing">>) | undefined> {
    const options = {
      ...this.access,
      run: await this.current(),
      sink,
      onProgress,
      signal: this.#signal,
      isPreview: true,
    };
    if (!status?.result) return fetchLastOutput(options);
    const fetched = await fetchRun(options);
    const record = incompleteResultError(fetched) && (await this.#record());
    if (record?.end !== undefined)
      await this.#account.update(record.id, (now) => ({
        ...now,
        end: now.end && judgeEnd(now.end, fetched),
      }));
    return fetched;
  }

  /** Downloads the providers' newest checkpoint. */
  async checkpoint(sink: ResultSink, onProgress?: (done: number, total: number) => void): Promise<void> {
    await fetchCheckpoint({
      ...this.access,
      run: await this.current(),
      sink,
      onProgress,
      signal: this.#signal,
    });
  }

  /**
   * Notes that the user has saved the result and the final checkpoint. If the run was launched here, the providers then keep
   * them for only one more day.
   */
  async confirmDownload(sites: SiteStatuses): Promise<void> {
    const record = await this.#record();
    if (record !== undefined && isLaunchedHere(record))
      await acknowledgeResult(this.access.links, await this.current(), sites);
    await this.markDelivered();
  }

  /** Records that the user has the result. Only then may the next run take the warm machine, which deletes the result there. */
  async markDelivered(): Promise<void> {
    const record = await this.#record();
    if (record?.warmUntil !== undefined)
      await this.#account.update(record.id, (latest) => ({ ...latest, isDelivered: true }));
  }

  #record(): Promise<RunRecord | undefined> {
    return this.#account.host.store.load(this.#run.record?.id ?? this.run.taskId);
  }

  #savedOutput(): SavedOutput {
    const { record } = this.#run;
    return (record && this.#account.host.files.savedOutput?.(record)) ?? outputInMemory(new Map());
  }

  /** Downloads only the files that may hold curves, for a host that has no result folders. */
  async #metricsFiles({ fetchesFiles }: CurveOptions): Promise<SavedOutput> {
    requireNotSuperseded(this.run);
    const sink = listingSink(() => false);
    const status = await this.status();
    if (status !== undefined) await this.preview(status, sink);
    const large = sink
      .listing()
      .find(({ path }) => mayHoldMetrics(path) && !isTableFile(path) && !sink.files.has(path));
    if (fetchesFiles && large !== undefined)
      throw new DekuperError(
        "WRONG_STATE",
        `${printable(large.path)} is too large to read from the provider.`,
        {
          hint: `Download it first, with \`dekuper fetch ${shortIdOf(this.run)}\`.`,
        },
      );
    return outputInMemory(sink.files);
  }

  /** @internal Reads what the pods have observed from the record, or before the result is downloaded, from the providers. */
  async incidents({ isLocalOnly }: SourceOptions = {}): Promise<readonly Incident[]> {
    const recorded = this.#run.record?.end?.incidents;
    if (recorded !== undefined || isLocalOnly || this.run.isSuperseded) return recorded ?? [];
    try {
      return await fetchIncidents({ ...this.access, run: await this.current() }, this.#signal);
    } catch (error) {
      if (this.#signal.aborted || !isDekuperError(error)) throw error;
      return []; // The result may be gone, and the log can still show the cause.
    }
  }

  /** Reads the end of the log of the worker that failed first, as far as the delivered logs show that. */
  async #failureLog(incidents: readonly Incident[], options: SourceOptions): Promise<string> {
    const first = await this.#firstLog(options, LOG_TAIL_BYTES);
    const launched = this.#run.record?.run;
    if (launched === undefined || hasOwnError(first, incidents)) return first;
    for (let rank = 1; rank < totalWorkersOf(launched); rank++) {
      const log = (await this.#savedOutput().log?.(LOG_TAIL_BYTES, rank)) ?? "";
      if (hasOwnError(log, incidents)) return log;
    }
    return first;
  }

  /** Reads the first worker's log from the delivered result, or else from the providers. */
  async #firstLog(options: SourceOptions, lastBytes?: number): Promise<string> {
    const { isLocalOnly, isFolderMissing, onWarning } = options;
    const { record, isSuperseded } = this.#run;
    const saved = this.#savedOutput();
    if (isLocalOnly || isSuperseded || (record?.isDelivered && !isFolderMissing && saved.log))
      return (await saved.log?.(lastBytes)) ?? "";
    const decoder = new TextDecoder();
    let text = "";
    try {
      await this.logs({ ranks: [0] }, (event) => {
        if (event.kind !== "log") return;
        // An offset of 0 begins the log of the next provider.
        text += (event.offset === 0 ? "\n" : "") + decoder.decode(event.bytes, { stream: true });
        if (lastBytes !== undefined) text = text.slice(-lastBytes);
      });
    } catch (error) {
      if (this.#signal.aborted || onWarning === undefined || !isDekuperError(error)) throw error;
      onWarning(error.message);
    }
    // The last line may end in the middle of a number.
    return text.slice(0, Math.max(0, text.lastIndexOf("\n"), text.lastIndexOf("\r")));
  }

  /** Waits while the supervisor may still give a site another lease. Returns the same lease if its interrupted log should be read again. */
  async #nextLease(
    old: NodeLeaseRef,
    site: number,
    isInterrupted: boolean,
  ): Promise<NodeLeaseRef | undefined> {
    const account = this.#account;
    const known = this.#run.record;
    if (known?.run === undefined) return undefined;
    // A supervisor that holds the run without following it would never record this end.
    const status = isInterrupted
      ? undefined
      : await askStatus(this.access.links, old, this.#signal).catch(() => undefined);
    if (
      ["succeeded", "failed"].includes(endKindOf(status)) &&
      status?.ended === undefined &&
      known.run.leases.length === 1
    )
      return undefined;
    const check = async (): Promise<{ readonly next?: NodeLeaseRef } | undefined> => {
      const record = await account.current(known.id);
      const next = record.pending ? old : record.run?.leases[site];
      if (next === undefined) return {};
      if (next.taskId !== old.taskId) return { next };
      if (record.end !== undefined || !(record.pending || (await account.host.locks.supervisorOf(record))))
        return {};
      return isInterrupted ? { next: old } : undefined;
    };
    return (await poll(check, { everyMs: RECORD_POLL_MS, signal: this.#signal }))?.next;
  }
}

/** Throws `WRONG_STATE` if the provider now has the logs and files of a later run on the same warm machine. */
export function requireNotSuperseded(run: InternalOverview): void {
  if (!run.isSuperseded) return;
  const { folder } = run.record ?? {};
  throw new DekuperError("WRONG_STATE", `A later run has taken the machine of ${shortIdOf(run)}.`, {
    hint:
      folder === undefined
        ? "Its provider no longer has its files."
        : `Its output and its log are in ${folder}.`,
  });
}
