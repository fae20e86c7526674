import { curvesCsv, DekuperError, type Digest, msg, onCommandLine, setting } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { EventQueue } from "../base/event-queue.ts";
import { poll } from "../base/polling.ts";
import type { DownloadSummary } from "../data/download.ts";
import { memorySink } from "../data/sink.ts";
import type { ExtendedRun } from "../lease/order/extend.ts";
import { fetchLastOutput } from "../lease/resume/fetch-last-output.ts";
import type { LogEvent } from "../lease/watch/logs.ts";
import type { Provenance } from "../model/provenance.ts";
import { checkedTrustOption } from "../model/provider-choice.ts";
import { leaseAt, leaseKey, type Run } from "../model/run.ts";
import type { PreparedTask } from "../task/task.ts";
import { addressOf } from "../transport/signer.ts";
import { askStatus } from "../transport/status.ts";
import type { Account } from "./account.ts";
import { deletedRunError } from "./deletion/tombstone.ts";
import type { SupervisorEvent } from "./events.ts";
import { type ExtensionProposal, prepareExtendRequest } from "./extension.ts";
import type { RunGroup } from "./groups/group.ts";
import type { SweepPlan } from "./groups/sweep-plan.ts";
import type { Delivery } from "./host.ts";
import { type LocalRun, localRunOf } from "./local-run.ts";
import { hasRemoteController } from "./managed/control.ts";
import { fetchControllerCopies } from "./managed/held.ts";
import { assignResultFolder } from "./observer.ts";
import type { InternalOverview, RunOverview } from "./overview.ts";
import { foreignRecord } from "./phase.ts";
import type { Proposal } from "./proposal.ts";
import type { Advice } from "./read/advice.ts";
import type { RunDetails } from "./read/details.ts";
import type { Metrics } from "./read/metrics.ts";
import { type LogOptions, RunReader, requireNotSuperseded } from "./read/reader.ts";
import { fetchSomeFiles, type SomeFiles, type SomeFilesOptions } from "./read/some-files.ts";
import type { StacksOfWorker } from "./read/stacks.ts";
import {
  isOpenRequest,
  type RunRecord,
  type RunRequest,
  requireOrdered,
  requireStage,
  runOf,
  unassignedSitesOf,
} from "./record.ts";
import { runsReusing } from "./record-heads.ts";
import { copiesOf, hasSavedWork } from "./saved-work.ts";
import type { ConfirmCallbacks, SubmittedTask } from "./steps/context.ts";
import { withSignedEnd } from "./steps/finish.ts";
import { withSettledRequest } from "./steps/requests.ts";
import { type RunOptions, reportActivity } from "./submission.ts";
import { Supervisor, type SupervisorOptions } from "./supervisor.ts";
import { POLL_INTERVAL_MS } from "./waiting.ts";

/** A silent provider must not hold up the answer to a stop. */
const OWN_END_TIMEOUT_MS = 2_000;

/**
 * How a run ended, and where its result was delivered.
 *
 * @example
 * const { end, delivery } = await run.result();
 * console.log(end.isFailure ? end.words : delivery?.folder);
 */
export interface RunResult {
  readonly run: RunOverview;
  readonly end: NonNullable<RunOverview["end"]>;
  /** Missing if no provider has signed a result. */
  readonly delivery?: Delivery | undefined;
  /** True if the run did not succeed, but saved work to resume from. */
  readonly canResume: boolean;
  /** For a task with roles, all members and their total cost. The other fields are the lead's. */
  readonly group?: RunGroup | undefined;
}

interface RequestOptions {
  /**
   * How long to retry the request while the provider or the chain does not answer, in milliseconds. After that, the call
   * throws an error with `details.isRecorded`, and the run's supervisor keeps retrying. Default: no limit.
   */
  readonly patienceMs?: number | undefined;
}

/** @internal The outcome of the submission that created a handle. */
export interface Admission {
  /** False if the submitted task matched an existing run. */
  readonly isNew: boolean;
  /** True for a trial whose result is in its folder already. */
  readonly isDone?: boolean | undefined;
  /** Missing if the run executes a different task from the one that was submitted. */
  readonly task?: PreparedTask | undefined;
  readonly proposal?: Proposal | undefined;
  readonly submitted?: SubmittedTask | undefined;
  readonly copying?: Promise<void> | undefined;
  readonly to?: string | undefined;
  readonly sweep?: SweepPlan | undefined;
}

/** Returns a run's record, creating one if another machine ordered the run. */
export async function ensureRecord(account: Account, run: InternalOverview): Promise<RunRecord> {
  const { record = foreignRecord(run) } = run;
  return record.foreign !== undefined && record.revision === 0 ? account.create(record) : record;
}

/**
 * Follows and controls one run. Reading its events or awaiting its result makes this program the run's supervisor, unless
 * it already has one.
 *
 * @example
 * const run = await dekuper.run("task.yaml");
 * await run.extend(3600);
 * const { end } = await run.result();
 */
export class RunHandle {
  /** Pass this id to `attach` or to the CLI to find the run again. */
  readonly id: Hex;
  /** For a task with roles, the members other than the lead. This handle supervises, stops and extends them too. */
  readonly replicas: readonly RunHandle[] = [];
  /** @internal */
  readonly admission: Admission;
  readonly #account: Account;
  readonly #options: RunOptions;
  readonly #supervisor: Supervisor;
  readonly #released = new AbortController();
  readonly #signal: AbortSignal;
  readonly #readers = new Set<EventQueue<SupervisorEvent>>();
  #following: Promise<RunRecord> | undefined;

  /** @internal */
  constructor(account: Account, id: Hex, options: RunOptions, admission: Admission = { isNew: false }) {
    this.#account = account;
    this.id = id;
    this.#options = options;
    this.admission = admission;
    this.#signal = AbortSignal.any([this.#released.signal, ...(options.signal ? [options.signal] : [])]);
    const { isNew, submitted } = admission;
    this.#supervisor = this.#supervisorWith({ ...options, isNew, submitted });
  }

  /** @internal */
  static async of(account: Account, run: InternalOverview, options: RunOptions): Promise<RunHandle> {
    return new RunHandle(account.of(run.consumer), (await ensureRecord(account, run)).id, options);
  }

  /** @internal Returns the handle of a record that may belong to an allowance. Only then is the chain queried. */
  static async open(account: Account, id: Hex, options: RunOptions): Promise<RunHandle> {
    const { consumer } = await account.load(id);
    const isOwn = account.signers.some((signer) => addressOf(signer) === consumer);
    if (!isOwn && account.of(consumer) === account) await account.allowances?.list();
    return new RunHandle(account.of(consumer), id, options);
  }

  /** @internal */
  claim(): Promise<boolean> {
    return this.#supervisor.claim();
  }

  /**
   * @internal Returns once the run has a provider, is waiting for one, or has a controller that answers. Throws if the run
   * could not be ordered.
   */
  async start(): Promise<void> {
    const account = this.#account;
    if (this.admission.proposal?.controller) return this.#untilControlled();
    const stored = this.#options.leavesLaunch ? await this.record() : undefined;
    if (stored?.terms?.waits) return void (await assignResultFolder(account, stored));
    try {
      const record = await this.#supervisor.advance(this.#signal);
      if (record.end !== undefined && runOf(record) === undefined) throw this.#notOrdered(record);
      await assignResultFolder(account, record);
    } catch (error) {
      await this.admission.copying;
      // A user who interrupts the upload does not want the run, so cancel it.
      const { run, terms, isClosed } = await this.record();
      if (run === undefined && !terms?.waits && !isClosed) await this.#stop({}, new AbortController().signal);
      await this.release();
      throw error;
    }
  }

  /** @internal */
  protected async record(): Promise<RunRecord> {
    const record = await this.#account.load(this.id);
    if (record.deletion) throw deletedRunError(record.name, record.deletion);
    return record;
  }

  /** @internal Unlike `overview`, this does not query the chain. */
  async local(): Promise<LocalRun> {
    return localRunOf(await this.record());
  }

  /** @internal */
  async hasSavedWork(): Promise<boolean> {
    return hasSavedWork(this.#account, await this.record());
  }

  /** @internal Finishes a delivery that lacked only room for these checkpoints, which the user has saved elsewhere. */
  async completeDelivery(exportedCheckpoints: readonly Digest[]): Promise<void> {
    await this.#account.update(this.id, (record) => ({ ...record, exportedCheckpoints }));
    await this.fetch();
  }

  /** Returns the run's phase, time limit and cost so far. */
  async overview(): Promise<RunOverview> {
    return this.#account.overview(await this.record());
  }

  /** Returns the overview together with what the providers say now: workers, restarts, snapshots and warnings. */
  async details(): Promise<RunDetails> {
    return (await this.#reader()).details();
  }

  /**
   * Yields the workers' logs from their beginning. With `follow`, it waits for a provider and continues until the run has ended.
   * If this handle launched the run, following also supervises it, because no other process can while this one holds it.
   *
   * @example
   * for await (const event of run.logs({ ranks: [0], follow: true })) if (event.kind === "log") write(event.bytes);
   */
  async *logs(options: LogOptions = {}): AsyncGenerator<LogEvent, void, undefined> {
    const queue = new EventQueue<LogEvent>();
    const closed = new AbortController();
    const signal = AbortSignal.any([this.#signal, closed.signal]);
    const fail = (error: unknown): void => queue.end({ error });
    if (options.follow && this.admission.isNew) this.#follow().catch(fail); // the queue throws the error
    const read = async (): Promise<void> => {
      let reader = await this.#reader(signal);
      while (options.follow && reader.run.isActive && reader.run.leases.length === 0) {
        await this.#account.host.clock.sleep(POLL_INTERVAL_MS, signal);
        reader = await this.#reader(signal);
      }
      requireNotSuperseded(reader.run);
      await reader.logs(options, (event) => queue.push(event));
    };
    read().then(() => queue.end(), fail); // the queue throws the error
    try {
      yield* queue.read();
    } finally {
      closed.abort();
      queue.end();
    }
  }

  /**
   * Returns the run's curves so far. They come from `metrics.jsonl`, TensorBoard, Trainer, CSV files or the log. The search
   * ends once it has a loss and all `wanted` metrics. A curve of over 10,000 points is thinned, but keeps its last, lowest
   * and highest values.
   *
   * @example
   * const lastLoss = (await run.metrics()).get("loss")?.at(-1)?.value;
   */
  async metrics(wanted: readonly string[] = []): Promise<Metrics> {
    return (await this.#reader()).metrics(wanted);
  }

  /** Returns what the run ran: its command, variables, commit, inputs, packages and machine. */
  async provenance(): Promise<Provenance | undefined> {
    return (await this.#reader()).provenance();
  }

  /** Returns where each worker's Python threads are, without disturbing them. Throws `WRONG_STATE` unless the run is running. */
  async stacks(): Promise<StacksOfWorker[]> {
    return (await this.#reader()).stacks();
  }

  /** Returns what a failed run was short of. Undefined if it did not fail, or if nothing shows why. */
  async advice(): Promise<Advice | undefined> {
    const reader = await this.#reader();
    return reader.advice(reader.run.end?.kind ?? (await reader.details()).endKind);
  }

  /**
   * Downloads the output into memory, by path: the verified result, or before that the last snapshot. `paths` selects files,
   * folders or globs. In Node, `fetch` writes the output to disk.
   */
  async files(paths?: readonly string[]): Promise<ReadonlyMap<string, Uint8Array>> {
    const reader = await this.#reader();
    requireNotSuperseded(reader.run);
    const sink = { ...memorySink(), selection: paths && { paths } };
    const status = await reader.status();
    if (status !== undefined) await reader.preview(status, sink);
    if (status?.result && !paths && this.#account.host.files.deliver === undefined)
      await reader.markDelivered();
    return sink.files;
  }

  /** Yields new events, and the logs from their beginning, until the run has ended and its result is delivered. */
  async *events(): AsyncGenerator<SupervisorEvent, void, undefined> {
    const queue = new EventQueue<SupervisorEvent>();
    this.#readers.add(queue);
    this.#follow().then(
      () => queue.end(),
      (error: unknown) => queue.end({ error }),
    );
    try {
      yield* queue.read();
    } finally {
      queue.end();
      this.#readers.delete(queue);
    }
  }

  /**
   * Waits for the run to end, and returns even if it failed. Throws if it was never ordered or its result cannot be
   * delivered.
   */
  async result(): Promise<RunResult> {
    const { end, retries, isDelivered } = await this.#follow();
    const record = await this.record();
    if (runOf(record) === undefined) throw this.#notOrdered(record);
    const failure = isDelivered ? undefined : retries.deliver?.error;
    if (failure !== undefined && this.#supervisor.hasFailedWith(failure))
      throw this.#supervisor.errorOf(failure);
    const isOwed = end?.outcome !== undefined && !this.admission.isDone;
    const delivery =
      this.#supervisor.delivery ?? (await (isOwed ? this.fetch(this.admission.to) : this.#fetchLate(record)));
    const run = await this.overview();
    const canResume = run.end?.kind !== "succeeded" && (await this.hasSavedWork());
    return { run, end: run.end as RunResult["end"], delivery, canResume };
  }

  /** Downloads and verifies the result, and copies it to the task's `output.to` if needed. Throws as `fetchRun` does. */
  async fetch(to?: string): Promise<Delivery | undefined> {
    const delivery = await this.#supervisor.fetch(to, this.#signal);
    if ((await this.record()).isDelivered) await this.#close(this.#signal);
    return delivery;
  }

  /**
   * Downloads some files, folders or globs of the result into any folder, where each keeps its path. Unlike `fetch`, this is
   * no delivery. Throws `NOT_FOUND` if a path matches nothing, and `PATH_INVALID` if a file would replace a different one.
   *
   * @example
   * await run.fetchFiles(["scores.json", "plots/*.png"], "report");
   */
  async fetchFiles(paths: readonly string[], to: string, options: SomeFilesOptions = {}): Promise<SomeFiles> {
    const sink = this.#account.host.files.plainFolder?.(to, { paths });
    if (sink === undefined) throw new DekuperError("USAGE", "A page has no folders. Use `files(paths)`.");
    return fetchSomeFiles(await this.#reader(), sink, { ...options, signal: this.#signal });
  }

  /**
   * Yields every point of the run's curves as CSV, piece by piece: a row for each step, and a column for each metric.
   *
   * @example
   * await writeFile("curves.csv", run.metricsCsv());
   */
  async *metricsCsv(wanted: readonly string[] = []): AsyncGenerator<string, void, undefined> {
    yield* curvesCsv(await (await this.#reader()).curves({ wanted, fetchesFiles: true }));
  }

  /** @internal Downloads the last output snapshot of a run that has no result, and returns it with its folder. */
  async fetchLastOutput(
    to?: string,
  ): Promise<(DownloadSummary & { readonly folder?: string | undefined }) | undefined> {
    const account = this.#account;
    const { files, locks } = account.host;
    const fetchLast = async (record: RunRecord) => {
      const folder = to ?? record.folder ?? files.defaultFolder?.(record);
      const { output } = copiesOf(account, record);
      const from = { ...account.access(record.consumer), output, signal: this.#signal };
      const sink = await files.output(record, folder);
      return {
        record,
        folder,
        copy: await fetchLastOutput({ ...from, run: requireOrdered(record), sink }),
      };
    };
    let last = await fetchLast(await this.record());
    if (last.copy === undefined && (await this.inherit(to))) last = await fetchLast(await this.record());
    const { record, folder, copy } = last;
    if (copy !== undefined && !(await locks.supervisorOf(record)))
      await account.update(this.id, (now) => ({ ...now, folder }));
    return copy && { ...copy, folder };
  }

  /** @internal Fetches the controller's copies with `fetchControllerCopies`. `to` is used if the run has no result folder yet. */
  async inherit(to?: string): Promise<boolean> {
    const record = await this.record();
    return fetchControllerCopies(this.#account, { ...record, folder: record.folder ?? to }, this.#signal);
  }

  /** Stops the run, and returns once billing has ended. With `now`, billing ends immediately and the latest output is lost. */
  stop(
    how: RequestOptions & { readonly now?: boolean | undefined; readonly reason?: string } = {},
  ): Promise<void> {
    return this.#stop(how, this.#signal);
  }

  /**
   * Adds time at the same price. The extra time survives a move. If a provider is being replaced, the call waits for the
   * new one. `confirm` can throw to cancel; without it, the extension must fit the run's budget. Returns undefined if
   * another process sent the transaction.
   */
  async extend(
    seconds: number,
    how: RequestOptions & { confirm?(proposal: ExtensionProposal): Promise<void> } = {},
  ): Promise<ExtendedRun | undefined> {
    const run = await this.#account.overview(await this.record());
    const { record } = run;
    await this.#account.access().market.requireRevision(2, "extend a run");
    if (!run.isActive || run.leases.length === 0)
      throw new DekuperError(
        "WRONG_STATE",
        run.isActive ? "The run has no provider yet." : "The run has ended.",
        {
          hint: run.isActive
            ? msg`Stop it, and submit it with a longer ${setting("duration")}.`
            : msg`${onCommandLine("`dekuper run --resume`", "Resuming")} continues from any work that it has saved.`,
        },
      );
    // A user who repeats an unanswered request wants the time added only once.
    const open = record.wishes.find(
      (request) => request.kind === "extend" && isOpenRequest(request) && request.seconds === seconds,
    );
    const request =
      open ?? (await prepareExtendRequest(this.#account, run, seconds, { ...how, signal: this.#signal }));
    const supervisor = this.#supervisorWith({});
    await this.#fulfil(supervisor, request, how, this.#signal);
    return supervisor.extension;
  }

  /** Moves the run, or one `site` of it, to another provider: see `moveRun`. If the signal aborts, the run stays where it is. */
  async move(
    how: RequestOptions &
      Pick<ConfirmCallbacks, "confirmProvider" | "confirmSecrets"> & {
        readonly site?: number;
        readonly to?: Address | undefined;
        /** Admits strangers from this move on. `to` alone makes no node trusted. */
        readonly trust?: "anyone" | undefined;
      } = {},
  ): Promise<Run> {
    const account = this.#account;
    const { site = 0, to, confirmProvider, confirmSecrets } = how;
    const record = await this.#supervisor.adopt(this.#signal);
    const { run, pending } = record;
    if (run === undefined)
      throw new DekuperError("NOT_FOUND", "This machine has not ordered the run, so it lacks its task.", {
        hint: msg`Move it on the machine that started it. Or stop it, and resume ${onCommandLine("with `dekuper run TASK --resume`", "it")}.`,
      });
    const trust = checkedTrustOption(how.trust);
    if (trust !== undefined && run.choice?.trust === undefined && hasRemoteController(record))
      throw new DekuperError("USAGE", "A managed run can admit strangers only at its launch.", {
        hint: "Trust the new provider with `dekuper trust add NODE`.",
      });
    // A pending move may still be cancelled, so use the lease from before that move.
    const from = leaseKey(leaseAt((pending?.kind === "move" && pending.before) || run, site));
    const request: RunRequest = {
      id: crypto.randomUUID(),
      kind: "move",
      site,
      from,
      to,
      ...(trust && { trust }),
      needsConsent: (confirmProvider ?? confirmSecrets) !== undefined && !hasRemoteController(record), // a controller cannot prompt
    };
    try {
      await this.#fulfil(
        this.#supervisorWith({ confirmProvider, confirmSecrets }),
        request,
        how,
        this.#signal,
      );
    } catch (error) {
      if (this.#signal.aborted && !hasRemoteController(record))
        await account.update(this.id, (now) => withSettledRequest(now, request, account.now()));
      throw error;
    }
    return requireStage("launched", await this.record()).run;
  }

  /** Stops supervising the run, which keeps running. Another supervisor can then take it over. */
  async release(): Promise<void> {
    this.#released.abort(new DOMException("The run was released.", "AbortError"));
    // `result` and `events` throw the supervisor's error, and a failed input copy is a condition.
    await Promise.allSettled([this.#following, this.admission.copying]);
    await this.#supervisor.release();
  }

  /** Fetches a result that the chain has, but that no supervisor has seen. */
  async #fetchLate({ end }: RunRecord): Promise<Delivery | undefined> {
    const isUnseen = end?.outcome === undefined && (end?.kind === "silent" || end?.kind === "unknown");
    if (!isUnseen || (await this.overview()).state !== "completed") return undefined;
    return this.fetch(this.admission.to);
  }

  async #reader(signal = this.#signal): Promise<RunReader> {
    return new RunReader(this.#account, await this.overview(), signal);
  }

  /** Waits for the controller's first report, after which the user can safely turn this machine off. */
  async #untilControlled(): Promise<void> {
    const account = this.#account;
    await reportActivity(this.#options, "waiting for the controller to start");
    const isStarted = async (): Promise<boolean> => {
      const record = await account.current(this.id);
      return !hasRemoteController(record) || record.controller?.toldAt !== undefined;
    };
    await poll(isStarted, { everyMs: 500, signal: this.#signal, clock: account.host.clock });
  }

  #follow(): Promise<RunRecord> {
    this.#following ??= this.#supervisor.follow(this.#signal, this.admission.copying);
    return this.#following;
  }

  async #stop(
    { now = false, reason = "requested", ...how }: NonNullable<Parameters<RunHandle["stop"]>[0]>,
    signal: AbortSignal,
  ): Promise<void> {
    const account = this.#account;
    const record = await this.record();
    const others = record.run?.spec.keep === undefined ? [] : await account.recent(runsReusing(this.id));
    if (others.some(({ reuses, run }) => reuses === this.id && run !== undefined)) return; // a later run has the machine
    const why = { reason, by: this.#options.by ?? "program" };
    await this.#fulfil(
      this.#supervisorWith({}),
      { id: crypto.randomUUID(), kind: "stop", why, now },
      how,
      signal,
    );
    const { end } = await this.record();
    if (end === undefined || end.kind === "cancelled" || end.kind === "not-ordered")
      await this.#close(signal);
    if (end === undefined) await this.#keepOwnEnd(signal);
  }

  /** A run without a supervisor may have succeeded or failed before the stop, which only its provider knows. */
  async #keepOwnEnd(signal: AbortSignal): Promise<void> {
    const record = await this.record();
    const [lease, other] = runOf(record)?.leases ?? [];
    if (!lease || other || !record.isClosed || record.end?.outcome || record.controller) return;
    const { links } = this.#account.access(record.consumer);
    // The stop is complete, and a download corrects the end too.
    const status = await askStatus(links, lease, signal, OWN_END_TIMEOUT_MS).catch(() => undefined);
    const { outcome = "Stopped" } = status?.result?.statement ?? {};
    if (outcome !== "Stopped" && outcome !== "CutOff")
      await this.#account.update(this.id, (now) => withSignedEnd(now, status));
  }

  /** Closes the record of a run that is over, unless a supervisor is there to do that. */
  async #close(signal: AbortSignal): Promise<void> {
    const supervisor = this.#following === undefined ? this.#supervisor : this.#supervisorWith({});
    if (await supervisor.claim()) await supervisor.advance(signal).finally(() => supervisor.release());
  }

  async #fulfil(
    supervisor: Supervisor,
    request: RunRequest,
    { patienceMs = Number.POSITIVE_INFINITY }: RequestOptions,
    signal: AbortSignal,
  ): Promise<void> {
    const { settledAt, refusal } = await supervisor.fulfil(request, patienceMs, signal);
    if (refusal !== undefined) throw supervisor.errorOf(refusal);
    if (settledAt !== undefined) return;
    const record = await this.record();
    const { retries, controller } = record;
    const {
      code = "TIMED_OUT",
      message = controller && !unassignedSitesOf(record).some(Boolean)
        ? "The run's controller has not answered."
        : "The run is waiting for another provider.",
    } = (retries[`wish ${request.id}`] ?? retries.settle)?.error ?? {};
    throw new DekuperError(code, message, {
      details: { isRecorded: true },
      hint: `The request to ${request.kind} the run is recorded. Its supervisor repeats it until it is confirmed.`,
    });
  }

  #supervisorWith(options: Omit<SupervisorOptions, "onEvent">): Supervisor {
    const onEvent = async (event: SupervisorEvent): Promise<void> => {
      await Promise.all([
        this.#options.onEvent?.(event),
        ...[...this.#readers].map((queue) => queue.push(event)),
      ]);
    };
    return new Supervisor(this.#account, this.id, { ...options, onEvent });
  }

  #notOrdered({ end }: RunRecord): unknown {
    return end?.error
      ? this.#supervisor.errorOf(end.error)
      : new DekuperError("WRONG_STATE", end?.words ?? "", { hint: "Nothing was paid." });
  }
}
