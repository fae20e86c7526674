import { zeroHash } from "viem";
import type { LeaseObservation } from "../cluster/driver.ts";
import type { EndedRun, LeaseRecord } from "../journal/leases.ts";
import { sealDelivery } from "../result/delivery.ts";
import { signResult } from "../result/statement.ts";
import type { LeaseActionDeps } from "./actions.ts";
import { keyOf } from "./material.ts";
import { placesOf } from "./places.ts";
import type { SilenceLimit } from "./silence.ts";
import { workerStatesOf } from "./worker-states.ts";

/** Stores the outputs and logs of all workers, then signs the result. Afterwards the pods are no longer needed. */
export async function sealResult(
  record: LeaseRecord,
  seen: LeaseObservation,
  deps: LeaseActionDeps,
  limit: SilenceLimit,
): Promise<void> {
  const { journal, snapshots, logs, blobs, clock } = deps;
  const { key, envelope } = record;
  if (key === undefined) return;
  const ended = runOf(record, seen, Math.floor(clock.now() / 1000));
  journal.recordRun(record, ended);
  const { run = ended } = journal.find(record) ?? {};
  const output = await snapshots.lastOutput(record, placesOf(seen), limit);
  const resultOf = async (rank: number) => {
    limit.touch();
    const log = await logs.finish(record, seen.workers[rank] ?? { rank }, limit.signal);
    return { tree: output?.trees[rank] ?? null, log };
  };
  const delivery = await sealDelivery(keyOf(key), envelope.workers, resultOf, blobs);
  const result = await signResult({ ...record, inputs: key.inputs }, run, delivery, deps);
  journal.recordResult(record, result, delivery);
}

/** Describes how a run ended. `now` (Unix seconds) is its end if it was stopped while a worker was missing. */
function runOf(
  { startedAt, envelope, stopCause }: LeaseRecord,
  seen: LeaseObservation,
  now: number,
): EndedRun {
  const { end, imageDigest = zeroHash } = seen;
  const endedAt = end?.finishedAt ?? now;
  return {
    exitCode: end?.exitCode ?? -1,
    outOfMemory: end?.outOfMemory ?? false,
    timeLimit: end?.timeLimit ?? false,
    imageDigest,
    startedAt: Math.min(startedAt ?? endedAt, endedAt),
    endedAt,
    workers: workerStatesOf(seen, envelope.workers).map((state) =>
      stopCause && state === "failed" ? "ended" : state,
    ),
    ...(seen.traffic === undefined ? {} : { traffic: seen.traffic }),
  };
}
