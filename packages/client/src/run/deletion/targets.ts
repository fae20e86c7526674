/** Decides which runs a deletion covers, whether they may go, and what would be lost with them. */

import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import { formatPathList } from "../../lease/resume/resume-task.ts";
import { inheritedIdsOf } from "../../model/inheritance.ts";
import { addressOf } from "../../transport/signer.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import type { Account } from "../account.ts";
import { runInputIdsOf } from "../consent/provenance.ts";
import { isResultGone } from "../earlier-run.ts";
import { deletedRunsCalled } from "../find-run.ts";
import { isGroup, lastSubmittedAt, type RunGroup, requireNoneToStart } from "../groups/group.ts";
import { readNote } from "../note.ts";
import type { InternalOverview, RunOverview } from "../overview.ts";
import type { RunRecord } from "../record.ts";
import { shortIdOf } from "./tombstone.ts";

/** A run or a group, or its name or id. */
export type DeletionTarget = string | RunOverview | RunGroup;

/** Resolves a name or an id among the listed runs. */
export type RunFinder = (text: string, runs: readonly RunOverview[]) => Promise<RunOverview | RunGroup>;

const idToListBy = ({ record, taskId }: InternalOverview): Hex => record?.id ?? taskId;

function textOf(target: DeletionTarget): string {
  if (typeof target === "string") return target;
  return isGroup(target) ? target.name : idToListBy(target);
}

/** Returns the current overviews of the runs that the targets mean. A group means all attempts of all its members. */
export async function findTargets(
  account: Account,
  targets: readonly DeletionTarget[],
  find: RunFinder,
  signal?: AbortSignal,
): Promise<InternalOverview[]> {
  if (targets.includes("")) throw new DekuperError("USAGE", "The name of a run to delete is empty.");
  // A selection searches the history once for each text.
  const listed = await account.listAll(targets.length > 16 ? undefined : { texts: targets.map(textOf) });
  const byId = new Map(listed.map((run) => [run.id, run]));
  const runsOf = (found: RunOverview | RunGroup): InternalOverview[] => {
    if (!isGroup(found)) return [byId.get(found.id) ?? found];
    requireNoneToStart(found);
    return listed.filter(({ record }) => record?.trial?.sweepId === found.id);
  };
  const here = account.host.here?.();
  const runs: InternalOverview[] = [];
  for (const target of targets)
    runs.push(
      ...(typeof target === "string"
        ? await findByText(target, deletedRunsCalled(listed, target, here), listed, async () =>
            runsOf(await find(target, listed)),
          )
        : runsOf(target)),
    );
  for (const run of runs) requireOwn(account, run);
  return [
    ...new Map(
      [...runs, ...(await findFormerOrders(account, runs, signal))].map((run) => [run.id, run]),
    ).values(),
  ];
}

/** A name still means the run that it has `deleted`, so a repeated command reaches neither an earlier run nor another project's. */
async function findByText(
  text: string,
  deleted: readonly InternalOverview[],
  listed: readonly InternalOverview[],
  find: () => Promise<InternalOverview[]>,
): Promise<InternalOverview[]> {
  const found = await find().catch((error: unknown) => {
    if (!isDekuperError(error, "NOT_FOUND")) throw error;
    const byId = listed.filter(({ id }) => error.details.isDeleted && id === error.details.run);
    if (deleted.length + byId.length === 0) throw error;
    return deleted.length > 0 ? [...deleted] : byId;
  });
  const [first] = found;
  const newest = found.reduce((time, run) => Math.max(time, lastSubmittedAt(run)), 0);
  const isMember = ({ record }: InternalOverview): boolean =>
    record?.deletion?.groupId !== undefined && record.deletion.groupId === first?.record?.trial?.sweepId;
  const isOfAnotherPlace = ({ record, allowance }: InternalOverview): boolean => {
    const { origin, at = 0 } = record?.deletion ?? {};
    const isSamePlace = origin?.project === first?.record?.origin.project && allowance === first?.allowance;
    return origin !== undefined && !isSamePlace && newest < at * 1000;
  };
  const isMeant = (run: InternalOverview): boolean =>
    !isMember(run) && (lastSubmittedAt(run) > newest || isOfAnotherPlace(run));
  if (first === undefined || first.record?.deletion || !deleted.some(isMeant)) return found;
  const ids = found.map(({ id }) => shortIdOf(id));
  throw new DekuperError("USAGE", `The run that ${text} has meant is deleted already.`, {
    details: { run: first.id },
    hint: `To delete the next one of that name, give its id: ${ids.join(" ")}`,
  });
}

function requireOwn(account: Account, { id, consumer }: InternalOverview): void {
  if (addressOf(account.access(consumer)) === consumer) return;
  throw new DekuperError("NOT_ALLOWED", `Run ${shortIdOf(id)} belongs to the account ${consumer}.`, {
    hint: "Only the key that paid for a run, or the account that gave its allowance, can delete it.",
  });
}

/** Another machine's run is listed once for each provider that it had. The note at its last one names the others. */
async function findFormerOrders(
  account: Account,
  runs: readonly InternalOverview[],
  signal: AbortSignal | undefined,
): Promise<InternalOverview[]> {
  const foreign = runs.filter(({ record }) => record?.run === undefined && !record?.deletion);
  const notes = await Promise.all(
    foreign.map((run) =>
      // Without the note, the former orders stay in the list, where the user can delete them.
      readNote(account, run, timeoutSignal(REQUEST_TIMEOUT_MS, signal)).catch(() => signal?.throwIfAborted()),
    ),
  );
  const orders = new Set(notes.flatMap((note) => note?.former ?? []));
  if (orders.size === 0) return [];
  const listed = await account.listAll();
  return listed.filter(({ taskId, record }) => orders.has(taskId) && record?.run === undefined);
}

/** Throws `WRONG_STATE` if one of the runs is still at work, or if a run that is needs its files. */
export function requireDeletable(runs: readonly InternalOverview[], open: readonly RunRecord[]): void {
  const busy = runs.find(({ phase, supervisor }) => supervisor || (phase !== "ended" && phase !== "warm"));
  if (busy !== undefined) {
    const isEnding = busy.phase === "delivering" || busy.phase === "stopping";
    const state = isEnding ? "is still ending" : "is active";
    throw new DekuperError("WRONG_STATE", `${busy.name} ${state}, so nothing was deleted.`, {
      details: { run: busy.id },
      hint: isEnding
        ? "Try again when it has ended."
        : `Stop it first: \`dekuper stop ${busy.sweep ?? shortIdOf(busy.id)}\`.`,
    });
  }
  const ids = new Set(runs.map(idToListBy));
  const byReference = byReferenceOf(runs);
  for (const other of open.filter(({ id, end }) => end === undefined && !ids.has(id))) {
    const needed = sourcesOf(other).find((reference) => byReference.has(reference));
    if (needed === undefined) continue;
    const { id, name } = byReference.get(needed) as InternalOverview;
    throw new DekuperError(
      "WRONG_STATE",
      `The active run ${other.name} needs the files of ${name} (${shortIdOf(id)}), so nothing was deleted.`,
      {
        details: { run: id },
        hint: "It loads them again if it changes providers. Wait for its end, or stop it.",
      },
    );
  }
}

/** Maps all that another run's record may call these runs by. */
const byReferenceOf = (runs: readonly InternalOverview[]): Map<Hex | undefined, InternalOverview> =>
  new Map(
    runs.flatMap((run) =>
      [idToListBy(run), run.taskId, run.record?.run?.spec.salt].map((reference) => [reference, run] as const),
    ),
  );

/** Returns the ids and salts of the runs from which a run gets files. */
const sourcesOf = (record: RunRecord): Hex[] =>
  [record.resumes, record.run === undefined ? record.reuses : undefined, ...inputRunsOf(record)].filter(
    (reference) => reference !== undefined,
  );

/** Like `sourcesOf`, but only those that a repeat of the run needs too. */
function inputRunsOf({ task, run }: RunRecord): Hex[] {
  const specs = [task?.spec, run?.spec].filter((spec) => spec !== undefined);
  return [
    ...runInputIdsOf(task),
    ...specs.flatMap((spec) => [
      ...inheritedIdsOf(spec),
      ...(spec.inherits?.ancestors ?? []).map((id) => id.slice(0, 66) as Hex),
      ...(spec.runInputs ?? []).map(({ salt }) => salt),
    ]),
  ];
}

/** Names the runs that have started with the files of these, and that are not deleted with them. */
async function describeLostRepeats(account: Account, runs: readonly InternalOverview[]): Promise<string[]> {
  const [ids, byReference] = [new Set(runs.map(idToListBy)), byReferenceOf(runs)];
  const needs = (await account.records())
    .filter(({ id, task, run }) => task !== undefined && run !== undefined && !ids.has(id))
    .flatMap((record) =>
      inputRunsOf(record).flatMap((reference) => {
        const source = byReference.get(reference);
        return source ? { name: record.trial?.sweep ?? record.name, source: source.name } : [];
      }),
    );
  if (needs.length === 0) return [];
  const listOf = (field: "name" | "source"): string =>
    formatPathList([...new Set(needs.map((need) => need[field]))]);
  return [`Without the files of ${listOf("source")}, ${listOf("name")} can no longer be repeated.`];
}

/** Says what the user would lose with these runs: unsaved work, and repeats of other runs. Undefined if that is nothing. */
export async function describeLoss(
  account: Account,
  runs: readonly InternalOverview[],
): Promise<string | undefined> {
  const ordered = runs.filter(({ tasks, record }) => tasks.length > 0 && !record?.deletion);
  const hasResult = (run: InternalOverview): boolean =>
    !run.record?.isDelivered && !run.isSuperseded && !isResultGone(account, run);
  // A success's checkpoint is in its result folder, which stays. Any other is among this machine's copies.
  const hasCheckpoint = (run: InternalOverview): boolean =>
    run.record?.saved?.hasCheckpoint === true && !run.record.exportedCheckpoints?.length && !hasResult(run);
  const sentenceOf = (isLost: (run: InternalOverview) => boolean, say: (names: string) => string) => {
    const names = [...new Set(ordered.filter(isLost).map(({ name }) => name))];
    return names.length === 0 ? [] : say(formatPathList(names));
  };
  return (
    [
      sentenceOf(hasResult, (names) => `The files of ${names} have not been downloaded to this machine.`),
      sentenceOf(
        hasCheckpoint,
        (names) => `The checkpoint of ${names} will be lost, unless you have saved it.`,
      ),
      sentenceOf(
        ({ phase }) => phase === "warm",
        (names) => `The kept machine of ${names} will be released, with its files.`,
      ),
      await describeLostRepeats(account, ordered),
    ]
      .flat()
      .join(" ") || undefined
  );
}
