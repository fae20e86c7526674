/** Builds the records of another machine's jobs from what the chain and their node say. These functions are pure. */

import type { AnswerOf, RunNote, RunStatus } from "@dekuper/protocol";
import { type Hex, sha256, stringToBytes } from "viem";
import type { NamedRun } from "../../chain/list-runs.ts";
import { describeEnd } from "../../model/end-messages.ts";
import { endKindOf } from "../../model/ends.ts";
import type { NodeLeaseRef } from "../../model/run.ts";
import { sanitizeName } from "../overview.ts";
import { newRecord } from "../phase.ts";
import type { RunEnd, RunRecord, Trial } from "../record.ts";

/** A job's place on its lease. It pays from `at` until the next job's `at`, which is `until`. Both are Unix times. */
export interface JobPlace {
  readonly number: number;
  readonly leases: readonly NodeLeaseRef[];
  readonly at: number;
  readonly until: number | undefined;
  readonly isDeleted: boolean;
}

/** A group's id names a file, and the holder of an allowance can put anything into a note. */
const GROUP_ID = /^[0-9a-f-]{36}$/;

/** Returns an order's jobs. Their times never run backwards, so their costs add up to the order's whatever the node says. */
export function placesOf(order: NamedRun, { handOvers, deleted }: AnswerOf<"jobs">): JobPlace[] {
  const starts = [order.orderedAt];
  for (const at of handOvers) starts.push(Math.max(at ?? 0, starts.at(-1) as number));
  const gone = new Set(deleted);
  return starts.map((at, before) => ({
    number: before + 1,
    leases: order.leases.map(({ taskId, index, node }) => ({
      ...{ taskId, index, node },
      ...(before > 0 && { job: before + 1 }),
    })),
    at,
    until: starts[before + 1],
    isDeleted: gone.has(before + 1),
  }));
}

/** Returns the sweep or list that a note names. The members of a task with roles have an order each, and never wait. */
export function trialIn(note: RunNote | undefined, submittedAt: number): Trial | undefined {
  if (note?.trial === undefined || note.trial.replica || !GROUP_ID.test(note.trial.sweepId)) return undefined;
  const { sweepId, sweep, values, number = 0, isList, submission } = note.trial;
  return {
    ...{ sweepId, number, values, submittedAt, submission },
    sweep: sanitizeName(sweep),
    ...(isList && { kind: "list" }),
  };
}

/** Returns a job's first record. It has the id under which the launching machine lists the job. `now` is Unix time. */
export function jobRecordOf(
  order: NamedRun,
  place: JobPlace,
  found: RunNote | undefined,
  now: number,
): RunRecord {
  const { taskId, consumer } = order;
  const { number, leases, at } = place;
  // All notes of an order have one key, so a node could answer with another job's.
  const note = (found?.job?.number ?? 1) === number || found?.name === undefined ? found : undefined;
  const id: Hex = number === 1 ? taskId : (note?.job?.id ?? sha256(stringToBytes(`${taskId} ${number}`)));
  const createdAt = note?.trial?.submission?.at ?? at * 1000;
  const rerun = { taskId, job: number, at, extendedSeconds: 0 };
  return newRecord({
    ...{ id, consumer, createdAt },
    name: sanitizeName(note?.name ?? (number === 1 ? order.name : `${order.name}-job-${number}`)),
    trial: trialIn(note, createdAt),
    foreign: {
      ...{ taskId: id, leases },
      ...(number > 1 && { later: [taskId], rerun, specDigest: note?.job?.specDigest }),
    },
    // Without a tombstone, its cost would go to the job before it.
    ...(place.isDeleted && {
      deletion: { runId: id, at: now, leases: [] },
      end: { kind: "unknown", words: "", at },
      isClosed: true,
    }),
  });
}

/** Notes that the next job has the machine, and pays for it. */
export function withHandOver(record: RunRecord, { until }: JobPlace): RunRecord {
  const { foreign } = record;
  if (until === undefined || foreign === undefined || foreign.handOver?.isTaken) return record;
  return { ...record, foreign: { ...foreign, handOver: { at: until, isTaken: true } } };
}

/** Returns how a job has ended, or undefined while it has not. `now` is Unix time. */
export function endIn(status: RunStatus | undefined, now: number): RunEnd | undefined {
  if (status === undefined || (status.result ?? status.left) === undefined) return undefined;
  const { outcome, startedAt, endedAt = now } = status.result?.statement ?? {};
  return {
    kind: endKindOf(status),
    words: describeEnd(status),
    at: endedAt,
    outcome,
    ended: status.ended,
    ...(startedAt && { seconds: endedAt - startedAt }),
  };
}
