/**
 * The side effects of reconciling a lease. The planner in `plan/` picks the next action, and this module applies it to the
 * cluster, the chain and the journal. An action that fails, or is interrupted by a crash, is simply planned again.
 */

import {
  type AttemptTime,
  DekuperError,
  type Digest,
  encodeResultList,
  fewestOf,
  isDekuperError,
  leaseResultDigest,
  needsToken,
  refusalWords,
  resultDigest,
  standbySecondsOf,
} from "@dekuper/protocol";
import { zeroHash } from "viem";
import { sanitizeText } from "../base/log.ts";
import type { ActiveLease } from "../chain/leases.ts";
import type { LeaseObservation } from "../cluster/driver.ts";
import { pinDownloadsForLease } from "../storage/downloads/keep-fetched.ts";
import type { LeaseRecord, LeaseSecrets, RestartCause, StopCause } from "../storage/journal/leases.ts";
import type { LeaseActionDeps } from "./action-deps.ts";
import { podRanksOf } from "./places.ts";
import { secondsLeftInGroup } from "./plan/group-deadline.ts";
import { type PodsWait, planPodsWait } from "./plan/keep.ts";
import { isEvictionNear } from "./plan/last-copy.ts";
import { isRestart, POD_REFUSAL_TIMEOUT_SECONDS } from "./plan/lease.ts";
import type { LeaseAction } from "./plan/plan.ts";
import { isStopUrgent, leaseEndMarginSeconds, runExtensionSeconds } from "./plan/run.ts";
import type { StallTimeout } from "./progress/silence.ts";
import { storeAndSignResult } from "./seal.ts";

/** The state of a lease according to the journal (`record`), the chain (`terms`) and the cluster (`seen`). */
export interface LeaseContext {
  readonly record: LeaseRecord;
  readonly terms: ActiveLease | undefined;
  readonly seen: LeaseObservation | undefined;
}

/** How often to check whether the download of a task's inputs has finished. */
const DOWNLOAD_POLL_INTERVAL_MS = 2_000;
/** The time limit for the final snapshot of an aborted lease. It is short because the time may be unpaid. */
const FINAL_SNAPSHOT_TIMEOUT_MS = 60_000;

const SNAPSHOT_FALLBACK_NOTICE =
  "The command failed after a restart from a forced snapshot, which may hold half of a save. It now starts from the snapshot " +
  "before that. `dekuper fetch --newer` downloads the forced one.";

/** Carries out the planner's actions. Each is safe to repeat, because it skips what is already done. */
export class LeaseActions {
  private readonly deps: LeaseActionDeps;

  constructor(deps: LeaseActionDeps) {
    this.deps = deps;
  }

  /** Carries out one action. If it throws, the planner plans it again. */
  async take(action: LeaseAction, context: LeaseContext, limit: StallTimeout): Promise<void> {
    const { driver, journal, queue, snapshots } = this.deps;
    const { record } = context;
    const { taskId, index, result } = record;
    const { signal } = limit;
    switch (action.kind) {
      case "prepare":
        return this.prepare(record, signal);
      case "run":
        return this.run(context, limit);
      case "extend":
        return this.extend(context, signal);
      case "stop":
        return this.stop(action.cause, context, signal);
      case "pause":
        journal.recordPause(record, { sentAt: this.now() });
        await snapshots.interrupt(record, { sparesCommit: true }); // the commands are about to save something newer
        return driver.stopMain(record, signal);
      case "hold":
        await this.interruptSupersededCopies(context, signal);
        await this.deps.volumes.save(record, podRanksOf(context.seen)[0], limit);
        await snapshots.takeAll(record, podRanksOf(context.seen), limit);
        return journal.recordSaved(record, record.attempt);
      case "save":
        await this.interruptSupersededCopies(context, signal);
        await this.deps.volumes.trySave(record, podRanksOf(context.seen)[0], limit);
        await snapshots.save(record, podRanksOf(context.seen), signal, () => limit.touch());
        return journal.recordSaved(record, record.attempt);
      case "dismiss":
        return driver.dismissEvicted?.(record, signal);
      case "restart":
        this.recordRestartCause(context);
        return journal.recordRestart(record, this.now(), restartCauseOf(context.seen));
      case "fallBack":
        this.recordRestartCause(context);
        return journal.recordFallback(record, this.now());
      case "retry":
        this.recordRestartCause(context);
        return journal.recordRetry(record, this.now());
      case "seal":
        await this.interruptSupersededCopies(context, signal);
        if (context.seen !== undefined) {
          const judged = await this.deps.guests.judgeEnd(record, context.seen, signal);
          await storeAndSignResult(judged, context.seen, this.deps, limit, () => this.podsWait(context));
        }
        return this.deps.holds.announceResult(record);
      case "unkeep":
        return journal.recordRelease(record);
      case "leave":
        await this.copyLast(context, signal);
        return journal.recordLeft(record, action.left);
      case "complete": {
        const results = journal.resultsOf(record).map(resultDigest);
        const [first, ...later] = results;
        const digest = first === undefined ? zeroHash : leaseResultDigest([first, ...later]);
        const list = later.length > 0 && { dataSuffix: encodeResultList(results) };
        await queue.send({ name: "complete", args: [taskId, BigInt(index), digest], ...list });
        this.deps.holds.forget(record);
        return journal.mark(record, "completed");
      }
      case "release":
      case "tearDown":
        await Promise.all([snapshots.stop(record), this.deps.volumes.stop(record)]);
        await driver[action.kind](record, signal);
        // A lease that has neither finished nor been aborted is not over, and will get new pods.
        if (result !== undefined || record.left !== undefined) journal.mark(record, "torn_down");
    }
  }

  /** Creates the pods. Gives up the lease if the cluster still refuses them after `POD_REFUSAL_TIMEOUT_SECONDS`. */
  private async prepare(record: LeaseRecord, signal: AbortSignal): Promise<void> {
    const {
      taskId,
      index,
      envelope,
      pools,
      isInterruptible = false,
      sharedGpu,
      key,
      hiredAt = 0,
      restartedAt = 0,
    } = record;
    if (envelope.isPrivate && key === undefined) return; // the registry login cannot be decrypted without the key
    const { login } = envelope.isPrivate && key ? await this.deps.taskData.spec(record, key) : {};
    try {
      await this.deps.driver.prepare(
        { taskId, index, envelope, pools, isInterruptible, sharedGpu, login },
        signal,
      );
    } catch (error) {
      const isLate = this.now() >= Math.max(hiredAt, restartedAt) + POD_REFUSAL_TIMEOUT_SECONDS;
      if (!isDekuperError(error, "CLUSTER_REFUSED") || !isLate) throw error;
      this.deps.journal.recordLeft(record, { reason: "pod-refused", has: sanitizeText(error.message) });
    }
  }

  private async run({ record, terms, seen }: LeaseContext, limit: StallTimeout): Promise<void> {
    const { driver, journal, taskData, downloads, logs, snapshots, volumes, blobs, clock, signal } =
      this.deps;
    const { key, attempt, envelope, round } = record;
    if (key === undefined || terms === undefined || seen === undefined) return;
    const startedAt = Math.floor(clock.now() / 1000);
    const hasBegun = seen.attempt >= attempt && (seen.stage === "running" || seen.stage === "ended");
    if (!hasBegun) {
      await Promise.all([snapshots.stop(record), volumes.stop(record)]); // the pods may get different ranks
      const saved = journal.find(record) ?? record;
      const given = initialBundlesToRestore(saved, key);
      const secrets = {
        ...key,
        checkpoint: saved.checkpoint?.digest ?? given.checkpoint,
        output: given.output,
      };
      try {
        const spec = await taskData.spec(record, secrets);
        if (!(await this.fetchPrivate(record, spec.env.HF_TOKEN, limit.signal))) return;
        await taskData.requireTrees(secrets);
        if (spec.retries !== undefined) journal.recordRetryLimit(record, spec.retries);
        const { checkpoint: bundle } = secrets;
        const checkpoint =
          bundle && (await taskData.treesOf(bundle, secrets)).filter((root) => root !== undefined);
        const savedBy =
          bundle && (await taskData.treesOf(bundle, secrets)).flatMap((root, place) => (root ? place : []));
        const outputs = await this.outputsOf(saved, secrets);
        const hasSaved =
          spec.restartCommand !== undefined &&
          (bundle !== undefined || (await taskData.haveSavedWork(outputs, secrets)));
        const inputs = await volumes.keepInputs(record);
        const run = {
          attempt,
          round,
          isClean: record.job !== undefined,
          spec: { ...spec, command: (hasSaved && spec.restartCommand) || spec.command },
          seed: key.seed,
          inputs: inputs === undefined ? key.inputs : undefined,
          volumes: await volumes.open(record),
          trees: [
            ...downloads.placed(record, journal.find(record)?.fetched ?? []),
            ...(spec.runInputs ?? []).map(({ tree, to, seed, salt }) => ({ root: tree, to, seed, salt })),
            ...(inputs === undefined ? [] : [inputs]),
          ],
          ...(checkpoint === undefined ? {} : { checkpoint, savedBy }),
          outputs,
          notice: record.fallbackAttempt === attempt ? SNAPSHOT_FALLBACK_NOTICE : retryNoticeOf(record),
          masked: key.masked,
          runSeconds: Math.min(spec.duration, this.secondsLeft(record, terms)),
          // The first attempt needs every worker that was ordered. A restart may continue with those that remain.
          fewest: isRestart(record) ? fewestOf(envelope) : envelope.workers,
          site: record.site,
        };
        if (round?.extendedBefore && !round.hasSameEnd)
          await this.extend({ record, terms, seen }, limit.signal, 0);
        const parts = blobs.forPods({
          onMoved: (moved) => {
            limit.touch();
            this.deps.progress.note(record, moved);
          },
        });
        await driver.run(record, run, parts, limit.signal);
      } catch (error) {
        // The planner then creates new pods.
        if (isDekuperError(error) && error.details.isSpoiled)
          return this.deps.guests.displaceHost(record) ? undefined : driver.tearDown(record, limit.signal);
        if (!isBadTaskDataError(error)) throw error;
        const left = { reason: "data-unusable", has: sanitizeText(error.message) };
        return journal.recordLeft(record, left);
      }
    }
    journal.recordStart(record, startedAt, this.now());
    logs.follow(record, seen.workers, signal); // start now, as the consumer is waiting for the first line
  }

  private async extend(
    { record, terms }: LeaseContext,
    signal: AbortSignal,
    extendedSeconds: number = runExtensionSeconds(terms, record),
  ): Promise<void> {
    if (terms?.extendedSeconds === undefined) return;
    const { envelope, round } = record;
    const order = {
      duration: round
        ? record.order.duration + round.extendedBefore
        : envelope.duration + standbySecondsOf(envelope),
      extendedSeconds,
      mostSeconds: this.secondsLeft(record, terms),
    };
    await this.deps.driver.extend?.(record, order, signal);
  }

  /** Returns how long the pods wait for another run, unless one is missing. */
  private podsWait({ record, terms, seen }: LeaseContext): PodsWait | undefined {
    if (terms === undefined || seen?.stage !== "ended") return undefined;
    const facts = {
      isWanted: this.deps.holds.isWanted(record) && this.deps.guests.mayStart(record),
      secondsLeft: this.secondsLeft(record, terms),
    };
    return planPodsWait(record, facts, this.now());
  }

  /** Returns how much longer the commands can run while leaving time to deliver the result before the lease ends. */
  private secondsLeft(record: LeaseRecord, terms: ActiveLease): number {
    const inLease = terms.endsAt - this.now() - leaseEndMarginSeconds(record);
    return Math.max(1, Math.min(inLease, secondsLeftInGroup(record, terms, this.deps.clock.now() / 1000)));
  }

  /** Returns the output tree to restore for each rank: that of an earlier attempt, or else the one that the consumer sent. */
  private async outputsOf(record: LeaseRecord, key: LeaseSecrets): Promise<readonly (Digest | undefined)[]> {
    const { taskData } = this.deps;
    const given = key.output === undefined ? [] : await taskData.treesOf(key.output, key);
    const own = record.output?.trees ?? [];
    return Array.from({ length: record.envelope.workers }, (_, place) => own[place]?.root ?? given[place]);
  }

  /** Once the commands have ended, aborts the background copies that the last ones make unnecessary. */
  private async interruptSupersededCopies(
    { record, seen }: LeaseContext,
    signal: AbortSignal,
  ): Promise<void> {
    if (seen?.stage !== "ended" || isEvictionNear(record, seen)) return;
    const kind = await this.deps.snapshots.interruptSuperseded(record, podRanksOf(seen), signal);
    // After any other end, a volume may have a half-written file, for which it keeps the version of its last complete copy.
    if (kind === "end" || kind === "commit") await this.deps.volumes.stop(record);
  }

  /** Takes a final snapshot of the remaining workers, so that the consumer can download the files of an aborted lease. */
  private async copyLast({ record, seen }: LeaseContext, signal: AbortSignal): Promise<void> {
    const places = podRanksOf(seen);
    if (!record.steps.has("started") || places.every((rank) => rank === undefined)) return;
    const { snapshots } = this.deps;
    await snapshots.interrupt(record);
    const until = AbortSignal.any([signal, AbortSignal.timeout(FINAL_SNAPSHOT_TIMEOUT_MS)]);
    await snapshots.save(record, places, until).catch(() => undefined); // on failure, the previous snapshot remains
    signal.throwIfAborted();
  }

  /**
   * Downloads the inputs that need the consumer's Hugging Face token. Returns false while they are incomplete, so that the
   * planner can decide again.
   */
  private async fetchPrivate(record: LeaseRecord, token = "", signal: AbortSignal): Promise<boolean> {
    const { downloads, clock } = this.deps;
    const { remoteInputs = [] } = record.envelope;
    if (!remoteInputs.some(needsToken) || record.fetched?.length === remoteInputs.length) return true;
    const standing = downloads.of(record, undefined, token);
    if (standing.kind === "refused") throw new DekuperError("BLOB_NOT_FOUND", refusalWords(standing.refused));
    if (standing.kind === "ready") await pinDownloadsForLease(this.deps, record, standing.trees);
    else await clock.sleep(DOWNLOAD_POLL_INTERVAL_MS, signal);
    return standing.kind === "ready";
  }

  private async stop(cause: StopCause, { record, terms }: LeaseContext, signal: AbortSignal): Promise<void> {
    const { journal, driver } = this.deps;
    journal.recordStop(record, cause);
    const now = this.now();
    await driver.stopMain(record, signal, isStopUrgent(cause, terms, now));
    journal.recordStopSent(record, now);
  }

  /** Tells the consumer why the current attempt is followed by another. A pause is the consumer's own doing. */
  private recordRestartCause({ record: given, seen }: LeaseContext): void {
    const { journal } = this.deps;
    const { attempts = [], attempt, pause, hang } = journal.find(given) ?? given;
    const last = attempts.at(-1);
    if (last?.attempt !== attempt || pause?.sentAt !== undefined) return;
    const cause = restartCauseOf(seen);
    const restart: AttemptTime["restart"] =
      cause === "command-failed"
        ? { cause: "failed", exitCode: seen?.end?.exitCode }
        : { cause: hang?.attempt === attempt ? "stuck" : cause };
    journal.recordAttempts(given, attempts.with(-1, { ...last, restart }));
  }

  private now(): number {
    return this.deps.reader.now();
  }
}

/** Returns the bundles sent by the consumer that are restored where the lease's own snapshot has none. */
function initialBundlesToRestore(
  { snapshot, envelope }: LeaseRecord,
  key: LeaseSecrets,
): NonNullable<LeaseSecrets["fallback"]> {
  if (snapshot?.isGiven) return key.fallback ?? {};
  if (snapshot === undefined || snapshot.kind === "start") return key;
  // A snapshot taken with fewer workers may lack the output of the other ranks.
  return fewestOf(envelope) < envelope.workers ? { output: key.output } : {};
}

const retryNoticeOf = ({ retries, attempt }: LeaseRecord): string | undefined =>
  retries?.attempt === attempt
    ? `The command failed, and starts again with its saved files: retry ${retries.used} of ${retries.limit}.`
    : undefined;

function restartCauseOf(seen: LeaseObservation | undefined): RestartCause {
  if (seen?.stage === "running") return "worker-back";
  return seen?.stage === "ended" ? "command-failed" : "worker-lost";
}

/** Tells whether an error is caused by the consumer's data, so that retrying is useless. */
function isBadTaskDataError(error: unknown): error is DekuperError {
  return ["BLOB_CORRUPT", "BLOB_NOT_FOUND", "MESSAGE_INVALID"].some(
    (code) => isDekuperError(error) && error.code === code,
  );
}
