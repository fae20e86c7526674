import { type Envelope, isWasteAllowed, type ReadPart } from "@dekuper/protocol";
import { zeroHash } from "viem";
import type { LeaseObservation } from "../cluster/driver.ts";
import { inputPinPrefix, isUploadPin, resultPinPrefix } from "../storage/chunks/pins.ts";
import type { EndedRun, LeaseRecord } from "../storage/journal/leases.ts";
import type { LeaseActionDeps } from "./action-deps.ts";
import { podRanksOf } from "./places.ts";
import type { PodsWait } from "./plan/keep.ts";
import type { StallTimeout } from "./progress/silence.ts";
import { storeResultBundle } from "./result/delivery.ts";
import { outcomeOf, signResult } from "./result/statement.ts";
import { taskKeyFromSecrets } from "./task-data.ts";
import { hasDivergedInFiles } from "./waste/saved-losses.ts";
import { workerStatesOf } from "./worker-states.ts";

/** Exit code after SIGTERM. */
const SIGTERM_EXIT_CODE = 128 + 15;

/**
 * Stores the checkpoints, outputs and logs of all workers, then signs the result. `podsWait` returns how long the
 * pods then wait for another run.
 */
export async function storeAndSignResult(
  record: LeaseRecord,
  seen: LeaseObservation,
  deps: LeaseActionDeps,
  limit: StallTimeout,
  podsWait?: () => PodsWait | undefined,
): Promise<void> {
  const { journal, snapshots, logs, blobs, clock } = deps;
  const { key, envelope } = record;
  if (key === undefined) return;
  const ended = summarizeEndedRun(record, seen, Math.floor(clock.now() / 1000));
  journal.recordRun(record, ended);
  const { run = ended } = journal.find(record) ?? {};
  // An unreadable spec must not cost the run its result.
  const spec = await deps.taskData.specIfReadable(record);
  const isLossJudged = spec !== undefined && !isWasteAllowed(spec.env, "diverged");
  const judged = (): EndedRun =>
    isLossJudged && deps.waste.hasDiverged(record) ? { ...run, hasDiverged: true } : run;
  const skipsCheckpoint =
    spec?.skipsFinalCheckpoint === true && outcomeOf(judged(), record.stopCause) === "Success";
  const output = await snapshots.last(record, podRanksOf(seen), limit, { skipsCheckpoint });
  await deps.volumes.save(record, podRanksOf(seen)[0], limit);
  const resultOf = async (rank: number) => {
    limit.touch();
    const log = await logs.finish(record, seen.workers[rank] ?? { rank }, limit.signal);
    // If the pod agent noticed the full disk before an eviction, it has already said so in the log.
    const isEvicted = record.stopCause === "disk-full" && seen.workers[rank]?.state !== "ended";
    return {
      tree: output?.trees[rank] ?? null,
      log: isEvicted ? withEvictionNotice(log, envelope) : log,
      incidents: seen.workers[rank]?.incidents,
      // All workers have the same image and setup.
      inventory: rank === 0 ? seen.workers.find(({ inventory }) => inventory)?.inventory : undefined,
    };
  };
  const pin = `${resultPinPrefix(record, record.round?.number)}logs`;
  const taskKey = taskKeyFromSecrets(key);
  const read: ReadPart = (name) => blobs.read(name);
  const delivery = await storeResultBundle(
    taskKey,
    envelope.workers,
    resultOf,
    (...part) => blobs.put(pin, ...part),
    {
      share: { site: record.site ?? 0, providers: envelope.providers ?? 1 },
      read,
    },
  );
  await blobs.sync(pin);
  // Only now has all of the log been read.
  const losses = judged().hasDiverged ? deps.waste.lossEvidenceOf(record, true) : undefined;
  if (losses !== undefined) journal.recordDivergedEnd(record, losses);
  const isLossUnseen =
    isLossJudged && !deps.waste.hasLoggedLoss(record) && outcomeOf(judged(), record.stopCause) === "Success";
  const verdict =
    isLossUnseen && (await hasDivergedInFiles(output, taskKey, read, limit))
      ? { ...run, hasDiverged: true as const }
      : judged();
  const result = await signResult({ ...record, inputs: key.inputs }, verdict, delivery, deps);
  const wait = podsWait?.();
  // Inputs that are encrypted with this job's own key are of no use to the next, and would pile up.
  const hasOwnInputs = key.inputs !== undefined && !key.volumes?.some(({ folder }) => folder === "inputs");
  const uploads = wait?.heldAt && hasOwnInputs ? await blobs.pins(inputPinPrefix(record)) : [];
  if (uploads.length > 0) await blobs.drop(uploads.filter(({ name }) => isUploadPin(name)));
  journal.recordResult(record, result, wait);
}

/** Appends an explanation to the log of a worker that the kubelet evicted for exceeding its storage. */
async function* withEvictionNotice(
  log: AsyncIterable<Uint8Array>,
  { resources }: Envelope,
): AsyncIterable<Uint8Array> {
  yield* log;
  yield Buffer.from(
    `dekuper: The task's files exceeded its storage of ${resources.storageMiB} MiB, so its pod was deleted. ` +
      "The result has the last copy of its files. Raise `resources.storage`.\n",
  );
}

/** Describes how a run ended. `now` (Unix seconds) is used as the end time if the run was stopped while a worker was missing. */
function summarizeEndedRun(
  { startedAt, envelope, stopCause, isInterruptible }: LeaseRecord,
  seen: LeaseObservation,
  now: number,
): EndedRun {
  const { end, imageDigest = zeroHash } = seen;
  const endedAt = end?.finishedAt ?? now;
  const exitCode = end?.exitCode ?? -1;
  return {
    // A full disk is a failure, but clients would read exit code 0 as success.
    exitCode: stopCause === "disk-full" && exitCode === 0 ? SIGTERM_EXIT_CODE : exitCode,
    outOfMemory: end?.outOfMemory ?? false,
    ...(end?.noGpu !== undefined && { noGpu: end.noGpu }),
    timeLimit: end?.timeLimit ?? false,
    imageDigest,
    startedAt: Math.min(startedAt ?? endedAt, endedAt),
    endedAt,
    workers: workerStatesOf(seen, envelope.workers, isInterruptible).map((state) =>
      stopCause && state === "failed" ? "ended" : state,
    ),
    ...(seen.traffic === undefined ? {} : { traffic: seen.traffic }),
  };
}
