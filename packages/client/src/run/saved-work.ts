import { hasPrivateWork } from "@dekuper/protocol";
import type { Hex } from "viem";
import { findSavedWork, type SavedWork, type SavedWorkOptions } from "../lease/resume/find-saved.ts";
import type { KnownRun } from "../model/run.ts";
import type { Account } from "./account.ts";
import { bucketOf } from "./managed/bucket.ts";
import { fetchControllerCopies } from "./managed/held.ts";
import type { InternalOverview } from "./overview.ts";
import type { Origin, RunRecord } from "./record.ts";

type WorkSearchOptions = Pick<SavedWorkOptions, "earlier" | "previous" | "signal">;

/** The maximum number of earlier runs that `--resume` searches for saved work. */
export const MAX_SEARCHED_RUNS = 20;

/** Returns this machine's copies of a run's checkpoints and output, along with its checkpoint bucket. */
export function copiesOf(
  { host: { files } }: Account,
  record: RunRecord | undefined,
): Pick<SavedWorkOptions, "checkpoints" | "output" | "bucket" | "hasSucceeded"> {
  if (record === undefined) return {};
  return {
    checkpoints: record.run && files.checkpoints(record),
    output: { copy: () => files.outputCopy(record) },
    hasSucceeded:
      record.end?.kind === "succeeded" || (record.end === undefined && record.isDelivered === true),
    bucket: record.run && bucketOf(files, record),
  };
}

/** Finds what one run has saved. */
export async function findWorkSavedBy(
  account: Account,
  { record, ...run }: Pick<InternalOverview, "taskId" | "leases" | "consumer" | "record">,
  { earlier, previous, signal }: WorkSearchOptions,
): Promise<SavedWork | undefined> {
  const { links, key } = account.access(run.consumer);
  const known: KnownRun = record?.run ?? { taskId: run.taskId, leases: run.leases };
  const find = (own: RunRecord | undefined) =>
    findSavedWork({ links, key, run: known, ...copiesOf(account, own), earlier, previous, signal });
  let saved = await find(record);
  if (
    record?.controller &&
    (saved?.silent?.length ?? 1) > 0 &&
    (await fetchControllerCopies(account, record, signal))
  )
    saved = await find(await account.load(record.id));
  return (
    saved && {
      ...saved,
      reached: saved.reached ?? (earlier || previous || saved.afterSkip ? undefined : record?.end?.reached),
    }
  );
}

/** Like `findWorkSavedBy`, but takes the id stored in a record's `resumes`. */
export async function findSavedWorkById(
  account: Account,
  id: Hex,
  wanted: WorkSearchOptions,
): Promise<SavedWork | undefined> {
  const record = await account.host.store.load(id);
  const run = record?.run ?? (await account.access().market.run(id));
  return findWorkSavedBy(
    account,
    { ...run, leases: run.leases as InternalOverview["leases"], record },
    wanted,
  );
}

/** Tells whether a run belongs to a task's project. Release 0.1.0 stored only the user's working directory. */
export function belongsToProject({ origin }: Pick<RunRecord, "origin">, own: Origin): boolean {
  if (origin.project !== undefined || origin.startedIn === undefined) return origin.project === own.project;
  return origin.startedIn === own.project || origin.startedIn === own.startedIn;
}

/** Returns the runs with this name that this machine ordered for a project, newest first. */
export const projectRunsNamed = (
  runs: readonly InternalOverview[],
  name: string,
  origin: Origin,
): InternalOverview[] =>
  runs.filter(
    ({ record, tasks }) =>
      tasks.length > 0 && record?.run && record.name === name && belongsToProject(record, origin),
  );

export interface FoundWork {
  readonly from: InternalOverview;
  readonly saved: SavedWork;
  /** A newer run that has saved files, but no checkpoint. */
  readonly passed?: InternalOverview | undefined;
}

/**
 * Finds the newest saved work among `runs`, which are sorted newest first. An older checkpoint of the same script beats a
 * newer run that saved only files, because that run did not get far. A few small files in the home folder come last.
 */
export async function findNewestSavedWork(
  account: Account,
  runs: readonly InternalOverview[],
  signal?: AbortSignal,
): Promise<FoundWork | undefined> {
  let files: FoundWork | undefined;
  let scratch: FoundWork | undefined;
  for (const from of runs.slice(0, MAX_SEARCHED_RUNS)) {
    if (files !== undefined && !isSameScript(from, files.from)) continue;
    const saved = await findWorkSavedBy(account, from, { signal });
    if (saved?.checkpoints.flat().some(Boolean)) return { from, saved, passed: files?.from };
    if (
      saved?.outputs.some(
        (tree) => tree !== undefined && (tree.index.files.length > 0 || hasPrivateWork(tree.index)),
      )
    )
      files ??= { from, saved };
    else if (saved?.outputs.some((tree) => tree?.index.shadowed?.files?.some(({ size }) => size > 0)))
      scratch ??= { from, saved };
    if (files?.from === from && from.end?.kind === "succeeded") break;
  }
  return files ?? scratch;
}

function isSameScript({ record: one }: InternalOverview, { record: other }: InternalOverview): boolean {
  const scriptOf = (record?: RunRecord) =>
    JSON.stringify([record?.run?.spec.command, record?.run?.inputs?.content]);
  return scriptOf(one) === scriptOf(other);
}

/** Tells whether a run has saved anything to resume from, without asking its providers. */
export async function hasSavedWork(account: Account, record: RunRecord): Promise<boolean> {
  const { run, saved } = record;
  if (run === undefined) return false;
  if (saved?.hasCheckpoint || saved?.hasFiles) return true;
  if ((run.spec.after ?? run.spec.checkpoints) !== undefined) return true;
  if (run.leases.some(({ checkpoint, output }) => checkpoint ?? output)) return true;
  const { checkpoints, output } = copiesOf(account, record);
  for (const site of run.leases.keys()) if ((await checkpoints?.(site).newest()) !== undefined) return true;
  return Boolean((await output?.copy?.())?.files.length);
}
