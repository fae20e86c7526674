/**
 * The reconcile loop of a run: observe the providers, ask `planRun` for the next step, take it, and save the record.
 *
 * A supervisor holds no state that the next one could not recover from the record, the chain or the providers. A crash,
 * Ctrl-C and a closed tab are therefore all handled the same way. A lock allows one supervisor per run on each machine;
 * other processes watch, and take over when it exits. See docs/internals/supervisor.md.
 */

import { isDekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { poll } from "../base/polling.ts";
import { isLocalDiskFull } from "../data/sink.ts";
import type { PendingOffer } from "../lease/order/capacity-watch.ts";
import type { ExtendedRun } from "../lease/order/extend.ts";
import { publicCondition } from "../model/conditions.ts";
import { leaseAt } from "../model/run.ts";
import { errorOf, type StoredError, storedError } from "../model/stored-error.ts";
import type { Account } from "./account.ts";
import type { SupervisorEvent } from "./events.ts";
import { diskFullWarning, stopWithoutRecording } from "./full-disk.ts";
import { adoptGroupStop } from "./groups/stop-flags.ts";
import { HealthReporter } from "./health/health-reporter.ts";
import { withStepCondition } from "./health/run-conditions.ts";
import type { Delivery, ReleaseLock } from "./host.ts";
import { lineOf, type Place } from "./line/line.ts";
import { onlyWaits } from "./line/shape.ts";
import { adoptStop, catchUp } from "./managed/catch-up.ts";
import { describeTakeover, hasRemoteController } from "./managed/control.ts";
import { RunObserver } from "./observer.ts";
import { withRebuiltTask } from "./older-formats/missing-task.ts";
import { PausedSearches } from "./paused-searches.ts";
import { planRequest, planRetry, planRun, retryKeyOf, type Step } from "./plan.ts";
import { leaveRecordedQueues, placeIn } from "./queue-place.ts";
import { readEarlyFailure } from "./read/early-failure.ts";
import {
  isOpenRequest,
  isOwnOpenStop,
  type RunRecord,
  type RunRequest,
  requireStage,
  runOf,
  stopRequestOf,
} from "./record.ts";
import { launchGroup, launchLockOfGroup } from "./roles/launch.ts";
import { isLead, leadFactsOf, withStopRequest } from "./roles/members.ts";
import { announceMembers, tendGroup } from "./roles/tend.ts";
import { redactorOf } from "./secrets.ts";
import { type ConfirmCallbacks, emitMessage, type StepContext, type SubmittedTask } from "./steps/context.ts";
import { closeRun, deliver, recordRunEnd } from "./steps/finish.ts";
import { handOver } from "./steps/hand-over.ts";
import { launch, settlePendingOrder } from "./steps/launch.ts";
import { moveEndedSite, moveSite, replaceLostProvider, unassignSites } from "./steps/relocate.ts";
import { extend, MOVE_UNCONFIRMED_ERROR, stop, withSettledRequest } from "./steps/requests.ts";
import { POLL_INTERVAL_MS, waitingActivity } from "./waiting.ts";

/** These steps change a run's leases, so only one process may take them at a time. A stop request aborts them. */
const LEASE_CHANGING_STEPS: readonly Step["kind"][] = [
  "hire",
  "settle",
  "catch-up",
  "replace",
  "move",
  "drain",
  "extend",
];

const ORDERING_STEPS: readonly Step["kind"][] = ["hire", "replace", "move", "drain"];

export interface SupervisorOptions extends ConfirmCallbacks {
  /** True if this program has submitted the run. */
  readonly isNew?: boolean | undefined;
  readonly submitted?: SubmittedTask | undefined;
  readonly onEvent: (event: SupervisorEvent) => Promise<void>;
}

/** Drives one run from its submission to its delivered result. */
export class Supervisor {
  /** The results of the `deliver` and `extend` steps, if this process took them. */
  delivery: Delivery | undefined;
  extension: ExtendedRun | undefined;
  readonly #account: Account;
  readonly #id: Hex;
  readonly #options: SupervisorOptions;
  readonly #health: HealthReporter;
  readonly #observer: RunObserver;
  readonly #searches = new PausedSearches();
  #submitted: SubmittedTask | undefined;
  #lock: ReleaseLock | undefined;
  /** Set while this supervisor drives a run that waits for its first provider. */
  #place: Place | undefined;
  #lastError: unknown;

  constructor(account: Account, id: Hex, options: SupervisorOptions) {
    this.#account = account;
    this.#id = id;
    this.#options = options;
    this.#submitted = options.submitted;
    this.#health = new HealthReporter(account, id, (event) => void options.onEvent(event));
    this.#observer = new RunObserver(account, id, this.#health, options.onEvent, options.isNew);
  }

  /** Becomes the run's supervisor. Returns false if the run already has another one. */
  async claim(): Promise<boolean> {
    if (this.#lock !== undefined) return true;
    const record = await this.#account.load(this.#id);
    this.#lock ??= await this.#account.host.locks.supervise(record);
    if (this.#lock !== undefined) await this.#health.open(record);
    return this.#lock !== undefined;
  }

  /** Leaves the run to the next supervisor. No step may be in progress. */
  async release(): Promise<void> {
    await this.#observer.close();
    await Promise.all([this.#health.close(), this.#searches.settled()]);
    this.#leaveLine();
    this.#lock?.();
    this.#lock = undefined;
  }

  /** Takes steps without watching the run, until it has a provider, has to wait for one, or is closed. */
  advance(signal: AbortSignal): Promise<RunRecord> {
    const isReached = (record: RunRecord, step: Step) =>
      step.kind === "done" ||
      (step.kind === "wait" &&
        (runOf(record) === undefined ? record.terms?.waits === true : !record.pending));
    const plan = async (record: RunRecord, now: number): Promise<Step> =>
      this.#standInLine(record)?.isAwake === false ? { kind: "wait" } : this.#plan(record, now);
    return this.#drive(plan, isReached, signal).finally(() => this.#leaveLine());
  }

  /** Follows the run until it is closed. If another process supervises it, this one watches and takes over when that exits. */
  async follow(signal: AbortSignal, copying?: Promise<void>): Promise<RunRecord> {
    const account = this.#account;
    const over = new AbortController();
    let tending: Promise<void> | undefined;
    try {
      // A failure to claim the run is repeated and reported below.
      if (await this.claim().catch(() => false)) await this.#awaitTurn(await account.load(this.#id), signal);
      const begin = () => this.claim().then(() => account.check());
      const begun = await this.#health.duties.persist({ type: "chain" }, begin, {
        mayRetry: isRetryable,
        signal,
      });
      signal.throwIfAborted();
      if (begun.kind === "failed") throw begun.error;
      for (let wasControlled = false; this.#lock === undefined;) {
        const record = await account.current(this.#id);
        if (wasControlled && record.controller?.goneAt !== undefined && !account.host.onTakeover)
          emitMessage({ emit: (event) => this.#emit(event) }, describeTakeover(record), true);
        wasControlled = hasRemoteController(record);
        const unfinished = record.controller && record.wishes.find(isOwnOpenStop);
        if (unfinished && !(await account.host.locks.holderOf(requestLockOf(unfinished))))
          await this.fulfil(unfinished, 0, signal);
        const isOver = await this.#observer.lookOn(record, signal);
        if (isOver && record.isClosed && !unfinished) return record;
        if ((record.end === undefined || isOver) && (await this.claim())) await this.#observer.close();
        else if (onlyWaits(record)) await lineOf(account).lookOn(record, signal);
        else await this.#observer.wait(POLL_INTERVAL_MS, signal);
      }
      await this.#awaitTurn(await account.load(this.#id), signal);
      const adopted = await this.adopt(signal);
      this.#health.takeOver(adopted);
      if (isLead(adopted)) tending = tendGroup(account, adopted, this.#health.duties, over.signal);
      await this.#health.save(); // or the first step would be planned on a record that is about to change
      if (adopted.isPreparing) await this.#update((record) => ({ ...record, isPreparing: undefined }));
      const plan = async (record: RunRecord, now: number): Promise<Step> => {
        if (this.#standInLine(record)?.isAwake === false) return { kind: "wait" };
        await this.#observer.supervise(record, signal);
        if (record.end !== undefined) await copying; // the input copy must finish before the run closes
        return this.#plan(record, now);
      };
      return await this.#drive(plan, (_, step) => step.kind === "done", signal);
    } finally {
      over.abort();
      await tending;
      await this.release();
    }
  }

  /**
   * Records a request and carries it out, alongside the run's supervisor if there is one. Returns the request, which is
   * still open if it was not settled within `patienceMs`. In that case, or after a crash, the supervisor finishes it.
   */
  async fulfil<Kind extends RunRequest>(
    request: Kind,
    patienceMs: number,
    signal: AbortSignal,
  ): Promise<Kind> {
    const account = this.#account;
    const { clock, locks } = account.host;
    let release: ReleaseLock | undefined;
    // If a run ends without an order, a resubmission of its task reuses the id, and must not inherit this request.
    const requestIn = ({ wishes }: RunRecord) =>
      (wishes.find(({ id }) => id === request.id) ?? { ...request, settledAt: account.now() }) as Kind;
    try {
      release = await locks.take(requestLockOf(request), { signal });
      const recorded = await this.#update((record) =>
        record.wishes.some(({ id }) => id === request.id)
          ? record
          : { ...record, wishes: [...record.wishes, request] },
      );
      const until = clock.now() + patienceMs;
      const forwarded =
        request.kind !== "stop" &&
        hasRemoteController(recorded) &&
        (await account.controllers.forward(this.#id, request.id, until, signal));
      if (forwarded && hasRemoteController(forwarded)) return requestIn(forwarded);
      const plan = async (record: RunRecord, now: number): Promise<Step> =>
        isOpenRequest(requestIn(record)) ? planRequest(record, requestIn(record), now) : { kind: "done" };
      const isReached = (_: RunRecord, { kind }: Step) =>
        kind === "done" || (kind === "wait" && clock.now() >= until);
      return requestIn(await this.#drive(plan, isReached, signal));
    } catch (error) {
      if (request.kind !== "stop" || !isLocalDiskFull(error)) throw error;
      return await stopWithoutRecording(
        this.#contextFor(await account.load(this.#id), signal),
        request,
        error,
      );
    } finally {
      release?.();
    }
  }

  /** Fetches the result at the user's request, regardless of earlier failures. */
  async fetch(folder: string | undefined, signal: AbortSignal): Promise<Delivery | undefined> {
    const account = this.#account;
    const release = await account.host.locks.take(`result ${this.#id}`, { signal });
    try {
      return await deliver(this.#contextFor(await this.adopt(signal), signal), folder);
    } finally {
      release();
    }
  }

  /** Loads the record, and rebuilds its task if an earlier release ordered the run. */
  async adopt(signal: AbortSignal): Promise<RunRecord> {
    return withRebuiltTask(this.#account, await this.#account.load(this.#id), signal);
  }

  /** Tells whether a stored error was thrown in this process. */
  hasFailedWith({ message }: StoredError): boolean {
    return this.#lastError instanceof Error && this.#lastError.message === message;
  }

  /** Converts a stored error into one to throw, using the original and its cause if this process still has them. */
  errorOf(stored: StoredError): unknown {
    return this.hasFailedWith(stored) ? this.#lastError : errorOf(stored);
  }

  async #drive(
    plan: (record: RunRecord, now: number) => Promise<Step>,
    isReached: (record: RunRecord, step: Step) => boolean,
    signal: AbortSignal,
  ): Promise<RunRecord> {
    for (let isFull = false; ;) {
      signal.throwIfAborted();
      const record = await this.#account.load(this.#id);
      await this.#observer.tellPhase(record);
      lineOf(this.#account).note(record);
      try {
        const step = await plan(record, this.#account.now());
        if (isReached(record, step)) return record;
        if (step.kind === "wait" && this.#lock) await this.#searches.record(this.#contextFor(record, signal));
        if (step.kind === "wait") await this.#wait(record, signal);
        else await this.#take(step, record, signal);
        isFull &&= step.kind === "wait";
      } catch (error) {
        // Only the run's supervisor waits for disk space, and only if the run is ordered or waiting for a provider.
        if (!isLocalDiskFull(error) || this.#lock === undefined || !(runOf(record) ?? record.terms?.waits))
          throw error;
        if (!isFull) this.#emit(diskFullWarning(error));
        isFull = true;
        await this.#account.host.clock.sleep(5 * POLL_INTERVAL_MS, signal);
      }
    }
  }

  /** Returns the run's place in the line, which it keeps for as long as it only waits for its first provider. */
  #standInLine(record: RunRecord): Place | undefined {
    const readFailure = (member: RunRecord) => readEarlyFailure(this.#account, member);
    if (this.#lock === undefined || !onlyWaits(record)) this.#leaveLine();
    else this.#place ??= lineOf(this.#account).enter(record, readFailure);
    // By its turn, the offers will be stale, and the user may have edited the files.
    if (this.#place?.isAwake === false) this.#submitted = undefined;
    return this.#place;
  }

  #leaveLine(): void {
    if (this.#place !== undefined) lineOf(this.#account).leave(this.#place);
    this.#place = undefined;
  }

  /** Sleeps while earlier runs of the same shape are searching. */
  async #awaitTurn(record: RunRecord, signal: AbortSignal): Promise<void> {
    const place = this.#standInLine(record);
    if (place === undefined || place.isAwake) return;
    await this.#observer.tellPhase(record);
    const { hire } = record.retries;
    // A ticket that nobody renews would hold up its queue for a minute.
    if (hire !== undefined && placeIn(hire.error) !== undefined) {
      this.#searches.end("hire");
      await leaveRecordedQueues(this.#account.access(record.consumer).links, record);
      await this.#update(({ retries: { hire: _, ...retries }, ...now }) => ({ ...now, retries })).catch(
        () => undefined, // on a full disk, the record shows the old place until the run's turn
      );
    }
    await place.sleep(signal);
  }

  #wait(record: RunRecord, signal: AbortSignal): Promise<void> {
    const place = this.#place;
    if (place === undefined) return this.#observer.wait(POLL_INTERVAL_MS, signal);
    return place.isAwake ? place.alarm.sleep(POLL_INTERVAL_MS, signal) : this.#awaitTurn(record, signal);
  }

  async #plan(record: RunRecord, now: number): Promise<Step> {
    const { locks, files } = this.#account.host;
    const taken = new Set<string>();
    for (const request of record.wishes.filter(isOpenRequest)) {
      if ((await locks.holderOf(requestLockOf(request))) !== undefined) taken.add(request.id);
      else if (request.kind === "move" && request.needsConsent)
        return { kind: "answer", request, refusal: MOVE_UNCONFIRMED_ERROR };
    }
    const lead = await leadFactsOf(this.#account, record);
    return planRun(
      this.#searches.apply(record, now, this.#place?.isDue),
      {
        sites: this.#observer.watch?.sites,
        taken,
        canDeliver: files.deliver !== undefined,
        refusal: this.#place?.refusal,
        ...lead,
      },
      now,
    );
  }

  /** Takes one step. A failure is saved in the record, where the planner will see it. */
  async #take(step: Step, record: RunRecord, outer: AbortSignal): Promise<void> {
    const key = retryKeyOf(record, step);
    const over = new AbortController();
    const signal = AbortSignal.any([outer, over.signal]);
    const releases: ReleaseLock[] = [];
    const links = () => this.#account.access(record.consumer).links;
    let pending: readonly PendingOffer[] = [];
    const onSearched = (requests: readonly PendingOffer[]): void => {
      pending = requests;
    };
    const place = this.#place;
    try {
      if (place !== undefined) lineOf(this.#account).setBusy(place, true);
      this.#endIfOvertaken(step, record, over, signal);
      if (!(await this.#enter(step, record, releases, signal))) return;
      const ticket = this.#searches.resume(key, step, record, links());
      void ticket?.keepAlive(this.#account.host.clock, signal);
      const context = { ...this.#contextFor(record, signal), onSearched, ticket };
      await this.#act(step, context, record.retries[key] === undefined);
      this.#searches.end(key);
      if (LEASE_CHANGING_STEPS.includes(step.kind)) await announceMembers(this.#account, record, signal);
      // The machine that stops a group may have looked for its runs just before this one started. It can still stop it later.
      if (step.kind === "settle" || ORDERING_STEPS.includes(step.kind))
        await adoptGroupStop(this.#account, record).catch(() => false); // the launch itself has succeeded
      await this.#update((now) => {
        const { [key]: failed, ...retries } = now.retries;
        return failed || (now.isPreparing && LEASE_CHANGING_STEPS.includes(step.kind))
          ? { ...now, retries, isPreparing: undefined }
          : now;
      });
      const { condition } = record.retries[key] ?? {};
      if (condition !== undefined) this.#health.announce({ kind: "recovered", condition });
    } catch (error) {
      outer.throwIfAborted();
      if (over.signal.aborted) return;
      await this.#searches.pause(key, links(), pending, this.#account.now());
      await this.#fail(step, record, key, error);
    } finally {
      over.abort(null);
      for (const release of releases) release();
      if (place !== undefined) lineOf(this.#account).setBusy(place, false);
    }
  }

  /** Takes a step's locks. Returns false if the record has changed meanwhile, so that the step must be planned again. */
  async #enter(
    step: Step,
    record: RunRecord,
    releases: ReleaseLock[],
    signal: AbortSignal,
  ): Promise<boolean> {
    const account = this.#account;
    const { locks } = account.host;
    const { replica } = record.trial ?? {};
    if (replica?.isRequired && (step.kind === "settle" || (step.kind === "hire" && isLead(record))))
      releases.push(await locks.take(launchLockOfGroup(record), { signal }));
    if (step.kind === "deliver") releases.push(await locks.take(`result ${record.id}`, { signal }));
    else if (LEASE_CHANGING_STEPS.includes(step.kind)) {
      const machine = runOf(record.reuses === undefined ? record : await account.load(record.reuses));
      releases.push(await locks.take(`${record.consumer} ${machine?.taskId ?? record.id}`, { signal }));
    } else return true;
    return (await account.load(record.id)).revision === record.revision;
  }

  /** Aborts a long step when the user stops the run, and aborts a graceful stop when the user asks for an immediate one. */
  #endIfOvertaken(step: Step, planned: RunRecord, over: AbortController, signal: AbortSignal): void {
    if (
      step.kind === "stop"
        ? step.request.now
        : !LEASE_CHANGING_STEPS.includes(step.kind) || stopRequestOf(planned)
    )
      return;
    const { clock } = this.#account.host;
    const isOvertaken = async (): Promise<boolean> => {
      const { wishes } = await this.#account.load(planned.id);
      const stops = wishes.filter((request) => request.kind === "stop");
      if (step.kind !== "stop") return stops.length > 0;
      const isNew = ({ id }: RunRequest) => !planned.wishes.some((request) => request.id === id);
      return stops.some((request) =>
        request.id === step.request.id ? !isOpenRequest(request) : request.now && isNew(request),
      );
    };
    clock
      .sleep(POLL_INTERVAL_MS, signal)
      .then(() => poll(isOvertaken, { everyMs: POLL_INTERVAL_MS, signal, clock }))
      .then(() => over.abort(new DOMException("The run was stopped.", "AbortError")))
      .catch(() => undefined); // the step has ended
  }

  async #act(step: Step, context: StepContext, isFirstTry: boolean): Promise<unknown> {
    const { record, watch } = context;
    if (step.kind === "stop" ? runOf(record) : LEASE_CHANGING_STEPS.includes(step.kind))
      await this.#account.check();
    const isTakenOver = record.controller?.goneAt !== undefined;
    if (isTakenOver && LEASE_CHANGING_STEPS.includes(step.kind) && (await adoptStop(this.#account, record)))
      return;
    if (ORDERING_STEPS.includes(step.kind) && (await adoptGroupStop(this.#account, record))) return;
    switch (step.kind) {
      case "hire": {
        if (isLead(record)) return launchGroup(context);
        const submitted = this.#submitted;
        this.#submitted = undefined;
        return launch(context, submitted, this.#options.submitted === undefined);
      }
      case "withdraw": {
        const { error } = step;
        const end = { kind: "not-launched", words: error.message, error, at: this.#account.now() } as const;
        return context.update((now) => (onlyWaits(now) ? { ...now, end } : now));
      }
      case "settle":
        return settlePendingOrder({ ...context, record: requireStage("ordering", record) });
      case "catch-up":
        return catchUp(this.#account, record);
      case "vacate": {
        const { end, wasLive = false } = watch?.sites[step.site] ?? {};
        const { run } = requireStage("launched", record);
        return unassignSites(context, run, [leaseAt(run, step.site)], {
          kind: end?.kind ?? "lost",
          isNews: wasLive,
        });
      }
      case "replace":
        return replaceLostProvider(context, step.site, isFirstTry);
      case "move":
        return moveEndedSite(context, step.site, isFirstTry);
      case "drain":
        return moveSite(context, step.site, step.request);
      case "stop-sites":
        return watch?.stopSites(step.sites, step.reason);
      case "stop":
        return stop(context, step.request);
      case "extend":
        this.extension = await extend(context, step.request);
        return;
      case "answer":
        return context.update((now) =>
          withSettledRequest(now, step.request, this.#account.now(), step.refusal),
        );
      case "follow-lead":
        return context.update((now) => withStopRequest(now, "lead-ended"));
      case "conclude":
        await recordRunEnd(context);
        return this.#observer.close();
      case "hand-over":
        return handOver(context);
      case "deliver":
        this.delivery = await deliver(context);
        return;
      case "close":
        return closeRun({ ...context, record: requireStage("ended", record) });
      case "wait":
      case "done":
    }
  }

  async #fail(step: Step, planned: RunRecord, key: string, thrown: unknown): Promise<void> {
    const account = this.#account;
    const error = this.#searches.placed(key, storedError(thrown));
    this.#lastError = thrown;
    let before: string | undefined;
    const redact = await redactorOf(planned, account.access(planned.consumer).key);
    const record = await this.#update((now) => {
      before = now.retries[key]?.error.message;
      const next = planRetry(now, key, step, error, account.now());
      const retry = withStepCondition(now, key, next, redact(error.message), account.now());
      return { ...now, isPreparing: undefined, retries: { ...now.retries, [key]: retry } };
    });
    const context = this.#contextFor(record, AbortSignal.abort());
    const isRepeated = record.retries[key]?.againAt !== undefined;
    const isSearch = step.kind === "replace" || step.kind === "move";
    if (step.kind === "drain" && step.request === undefined) {
      if (before !== error.message) emitMessage(context, `The run cannot move now. ${error.message}`, true);
    } else if (isRepeated) this.#emit(waitingActivity(record, key, error, account.now()));
    const { condition } = record.retries[key] ?? {};
    if (isSearch && error.code === "INSUFFICIENT_FUNDS") {
      if (before === error.message) return;
      emitMessage(context, `${error.message} Add money, and the run continues.`, true);
      this.#health.notifySoon({
        event: "money-short",
        words: error.message,
        condition: condition && publicCondition(condition),
      });
    } else if (condition !== undefined && (isRepeated || step.kind === "drain"))
      this.#health.announce({ kind: "failing", condition });
  }

  #contextFor(record: RunRecord, signal: AbortSignal): StepContext {
    const { confirmRate, confirmProvider, confirmSecrets } = this.#options;
    return {
      account: this.#account,
      // Never top up a managed run: its allowance is the limit, whatever its controller wrote into the record.
      access: { ...this.#account.access(record.consumer), ...(record.controller && { fund: undefined }) },
      record,
      watch: this.#observer.watch,
      health: this.#health,
      signal,
      confirmRate,
      confirmProvider,
      confirmSecrets,
      update: (change) => this.#update(change),
      emit: (event) => this.#emit(event),
    };
  }

  async #update(change: (record: RunRecord) => RunRecord): Promise<RunRecord> {
    const record = await this.#account.update(this.#id, change);
    lineOf(this.#account).note(record);
    await this.#observer.tellPhase(record);
    return record;
  }

  #emit(event: SupervisorEvent): void {
    if (event.kind === "message") this.#health.log(event.words);
    if (event.kind === "progress" && event.progress.step === "failed")
      this.#health.log(`Skipped ${event.progress.provider}: ${event.progress.words}`);
    if (event.kind === "progress" && event.progress.step === "preparing" && event.progress.warning)
      this.#health.log(event.progress.warning);
    void this.#options.onEvent(event);
  }
}

/** Names the lock that a process holds while it works on a request that it recorded. */
const requestLockOf = ({ id }: RunRequest): string => `wish ${id}`;

const isRetryable = (error: unknown): boolean => isDekuperError(error) && error.retryable;
