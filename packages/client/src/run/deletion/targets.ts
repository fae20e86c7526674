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
import { isGroup, lastSubmittedAt, type RunGroup } from "../groups/group.ts";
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
  const runsOf = (found: RunOverview | RunGroup): InternalOverview[] =>
    isGroup(found)
      ? listed.filter(({ record }) => record?.trial?.sweepId === found.id)
      : [byId.get(found.id) ?? found];
  const runs: InternalOverview[] = [];
  for (const target of targets)
    runs.push(
      ...(typeof target === "string"
        ? await findByText(target, listed, async () => runsOf(await find(target, listed)))
        : runsOf(target)),
    );
  for (const run of runs) requireOwn(account, run);
  return [
    ...new Map(
      [...runs, ...(await findFormerOrders(account, runs, signal))].map((run) => [run.id, run]),
    ).values(),
  ];
}

/** A name still means its newest run once that is deleted, so a repeated command cannot reach the run before it. */
async function findByText(
  text: string,
  listed: readonly InternalOverview[],
  find: () => Promise<InternalOverview[]>,
): Promise<InternalOverview[]> {
  const deleted = listed.filter(({ record, allowance }) =>
    [record?.name, record?.deletion?.group].some(
      (name) => record?.deletion && name && (text === name || text === `${allowance}/${name}`),
    ),
  );
  const found = await find().catch((error: unknown) => {
    if (!isDekuperError(error, "NOT_FOUND")) throw error;
    const byId = listed.filter(({ id }) => error.details.isDeleted && id === error.details.run);
    if (deleted.length + byId.length === 0) throw error;
    return deleted.length > 0 ? deleted : byId;
  });
  const [first] = found;
  const newest = found.reduce((time, run) => Math.max(time, lastSubmittedAt(run)), 0);
  const isMember = ({ record }: InternalOverview): boolean =>
    record?.deletion?.groupId !== undefined && record.deletion.groupId === first?.record?.trial?.sweepId;
  if (first === undefined || !deleted.some((run) => lastSubmittedAt(run) > newest && !isMember(run)))
    return found;
  const ids = found.map(({ id }) => shortIdOf(id));
  throw new DekuperError("USAGE", `The newest run called ${text} is deleted already.`, {
    details: { run: first.id },
    hint: `To delete the one before it, give its id: ${ids.join(" ")}`,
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
  const byReference = new Map(
    runs.flatMap((run) =>
      [idToListBy(run), run.taskId, run.record?.run?.spec.salt].map((reference) => [reference, run] as const),
    ),
  );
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

/** Returns the ids and salts of the runs from which a run gets files. */
function sourcesOf({ resumes, reuses, task, run }: RunRecord): Hex[] {
  const { spec } = task ?? run ?? {};
  return [
    resumes,
    run === undefined ? reuses : undefined,
    ...runInputIdsOf(task),
    ...inheritedIdsOf(spec ?? {}),
    ...(spec?.runInputs ?? []).map(({ salt }) => salt),
  ].filter((reference) => reference !== undefined);
}

/** Says what the user has not saved of these runs, and would lose with them. Undefined if that is nothing. */
export function describeLoss(account: Account, runs: readonly InternalOverview[]): string | undefined {
  const ordered = runs.filter(({ tasks, record }) => tasks.length > 0 && !record?.deletion);
  const hasResult = (run: InternalOverview): boolean =>
    !run.record?.isDelivered && !run.isSuperseded && !isResultGone(account, run);
  // A delivery leaves the checkpoint among this machine's copies, and not in the result folder.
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
    ]
      .flat()
      .join(" ") || undefined
  );
}
