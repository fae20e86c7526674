/**
 * Gives a task the files of the run that its `after` names, or of all members of such a group.
 *
 * Admission pins that run and counts the files. Their trees are attached as `runInputs` only for an order, and again for each
 * later provider: the run may still be going at first, and its provider deletes the result long before a month's training ends.
 * The choice of files depends only on the results and on the task's inputs, so it is the same each time.
 */

import {
  DekuperError,
  INHERITED_FOLDER,
  invalidFieldError,
  MAX_INHERITED_TREES,
  type RunInput,
  type TaskWarning,
  type TreePart,
} from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { entriesOf } from "../../data/saved-tree.ts";
import { formatPathList } from "../../lease/resume/resume-task.ts";
import { changedRemoteInputs, inputComparer } from "../../lease/upload/changed-inputs.ts";
import type { Inheritance } from "../../model/inheritance.ts";
import { type SpendingKey, taskKeyOf } from "../../model/keys.ts";
import { encryptSpecForOrder, type PreparedTask } from "../../task/task.ts";
import type { Account } from "../account.ts";
import { type InternalOverview, sanitizeName } from "../overview.ts";
import { hasSecrets } from "../secrets.ts";
import { Claims, mergeLayers, podPathOf, type Relocations } from "./merge.ts";
import { omissionsOf, warningAbout } from "./omissions.ts";
import { layOutPeers } from "./peers.ts";
import {
  type Ancestor,
  ancestryOf,
  describePredecessors,
  describeRun,
  hasSucceeded,
  type Predecessors,
  stableIdOf,
  submittedAt,
} from "./predecessor.ts";
import { type ChosenEntries, openResult, type ResultTrees } from "./result-trees.ts";

const MAX_OPENED_AT_ONCE = 8;

type OpenedAncestor = Ancestor & { readonly result?: ResultTrees | undefined };

export interface Chain {
  readonly last: Predecessors;
  readonly isPending: boolean;
  /** Oldest first, and including `last`. */
  readonly ancestors: readonly OpenedAncestor[];
}

/** Lists the files of some runs and of their ancestors. Throws `WRONG_STATE` if one has failed. */
export async function openChain(account: Account, last: Predecessors, signal: AbortSignal): Promise<Chain> {
  let isPending = false;
  for (const run of last.runs) if (!(await hasSucceeded(account, run, signal))) isPending = true;
  const ancestors: OpenedAncestor[] = await ancestryOf(account, last.runs, signal);
  // A node limits the requests of one account, and a group may have hundreds of members there.
  for (let at = 0; at < ancestors.length && !isPending; at += MAX_OPENED_AT_ONCE) {
    const opening = ancestors
      .slice(at, at + MAX_OPENED_AT_ONCE)
      .map(async (one) => ({ ...one, result: await openResult(account, one.run, signal) }));
    ancestors.splice(at, opening.length, ...(await Promise.all(opening)));
  }
  return { last, isPending, ancestors };
}

export interface InheritingTask<Task> {
  /** The task with room for the files, which is enough to ask for offers. */
  readonly task: Task & { readonly inheritance: Inheritance };
  readonly warnings: readonly TaskWarning[];
  readonly chosen: ChosenEntries;
}

/** Keeps the files of each group's members apart, wherever the group is in the chain. */
function layOutGroups({ last, ancestors }: Chain): { relocations: Relocations; warnings: TaskWarning[] } {
  const lists = ancestors.flatMap(({ spec }) => (spec?.inherits?.members ? [spec.inherits.members] : []));
  if (last.isGroup) lists.push(last.runs.map(stableIdOf));
  const groups = Map.groupBy(ancestors, ({ run }) => lists.find((ids) => ids.includes(stableIdOf(run))));
  groups.delete(undefined);
  const layouts = [...groups.values()].map((members) =>
    layOutPeers(
      members.map(({ run, result }) => ({ name: sanitizeName(run.name), indexes: result?.indexes ?? [] })),
    ),
  );
  return {
    relocations: new Map(layouts.flatMap(({ relocations }) => [...relocations])),
    warnings: [
      ...layouts.flatMap(({ contested, example = "" }) =>
        warningAbout(
          "project-note",
          contested,
          (list) =>
            `Several trials wrote ${list}. Each version is below its trial's name instead, as in ${formatPathList([example])}.`,
        ),
      ),
      ...warningAbout(
        "not-inherited",
        last.dropped?.map(({ name }) => name) ?? [],
        (list) =>
          `Not inherited: ${list}, which did not succeed, and which the sweep's last command left out.`,
      ),
    ],
  };
}

/** Chooses the files that a task inherits. Throws `INPUT_MISSING` if more are gone than the task has accepted. */
export async function planInheritance<Task extends PreparedTask>(
  key: SpendingKey,
  task: Task,
  chain: Chain,
): Promise<InheritingTask<Task>> {
  const { last, isPending, ancestors } = chain;
  const { relocations, warnings } = layOutGroups(chain);
  const layers = await Promise.all(ancestors.map((ancestor) => compareInputs(task, ancestor, relocations)));
  const merged = mergeLayers(layers, task.spec.workers, relocations);
  const kept = new Map(merged.kept);
  const missing: Record<string, number | "all"> = {};
  for (const ancestor of ancestors) {
    const { run, result } = ancestor;
    const isLast = last.runs.includes(run);
    // Under their group's name, the members' warnings are mostly the same.
    const named =
      isLast && last.isGroup ? { ...ancestor, run: { ...run, name: run.sweep ?? run.name } } : ancestor;
    warnings.push(...omissionsOf(named, result?.indexes ?? [], task.spec));
    const lost = result?.lost.filter((file) => kept.delete(file));
    if (isPending || lost?.length === 0) continue;
    const count = lost?.length ?? "all";
    const id = stableIdOf(run);
    const accepted = task.inheritance === undefined ? count : (task.inheritance.missing[id] ?? 0);
    const isAccepted = accepted === "all" || (count !== "all" && count <= accepted);
    if (!isAccepted || (isLast && count === "all")) throw filesGoneError(run);
    missing[id] = count;
    const why = `Its provider does not have the result, and your copy was ${lost ? "changed" : "removed"}.`;
    warnings.push(
      ...warningAbout(
        "inherited-files-lost",
        lost?.map(podPathOf) ?? ["all files"],
        (list) => `Not inherited from ${run.name}: ${list}. ${why}`,
      ),
    );
  }
  warnings.push(
    ...warningAbout(
      "project-note",
      merged.replaced,
      (list) => `Your newer edits replace the inherited ${list}.`,
    ),
    ...warningAbout(
      "stale-input",
      layers.flatMap(({ backdatedInputs }) => backdatedInputs),
      (list) =>
        `The earlier run's work would replace your changed ${list}, whose date is before the run. To use yours, \`touch\` it.`,
    ),
    ...warningAbout(
      "project-note",
      layers.flatMap(({ olderInputs, backdatedInputs }) =>
        olderInputs.filter((path) => !backdatedInputs.includes(path)),
      ),
      (list) => `The earlier run's work replaces your older ${list}. To use yours, \`touch\` it.`,
    ),
    ...warningAbout(
      "not-inherited",
      merged.contested,
      (list) =>
        `Several workers wrote ${list}. The versions of workers that this run lacks are not inherited.`,
    ),
  );
  const files = [...kept].flatMap(([entry, rank]) => ("size" in entry ? { size: entry.size, rank } : []));
  const sizeOf = (some: typeof files) => some.reduce((sum, { size }) => sum + size, 0);
  const shared = files.filter(({ rank }) => rank === undefined);
  // Without any input bytes, the command would not start in /input.
  const bytes = Math.max(1, sizeOf(shared));
  const guardsSecrets = ancestors.some(({ run: { record } }) => {
    const known = record?.task ?? record?.run;
    return (
      known === undefined ||
      hasSecrets(known) ||
      known.spec.runInputs?.some(({ to }) => to !== INHERITED_FOLDER)
    );
  });
  const spec = {
    ...task.spec,
    inputBytes: task.spec.inputBytes - (task.inheritance?.bytes ?? 0) + bytes,
    inherits: {
      run: last.id,
      ancestors: ancestors.map(({ run }) => run.id),
      ...(last.isGroup && { members: last.runs.map(stableIdOf) }),
    },
  };
  const inheritance = {
    label: describePredecessors(last),
    isPending,
    files: shared.length,
    bytes,
    missing,
    guardsSecrets,
  };
  return {
    task: { ...task, ...(await encryptSpecForOrder(key, spec, task.prepaid)), inheritance },
    warnings: [...new Map(warnings.map((warning) => [warning.message, warning])).values()],
    chosen: { kept, relocations },
  };
}

/** Finds the inputs that differ from a run's own and collide with its result. As in a resume, only those newer than the run win. */
async function compareInputs(
  task: PreparedTask,
  { run, spec, result }: OpenedAncestor,
  relocations: Relocations,
) {
  const { inputs } = task;
  const { indexes = [] } = result ?? {};
  const written = new Claims();
  for (const entry of indexes.flatMap((index) => (index ? entriesOf(index) : [])))
    if (entry.work && !relocations.has(entry)) written.add(entry.path, "size" in entry || !("mode" in entry));
  const launchedAt = submittedAt(run);
  const isChanged = inputs && inputComparer(inputs, run.record?.run ?? {}, launchedAt);
  const newerInputs = changedRemoteInputs(task.spec, spec);
  const olderInputs: string[] = [];
  for (const file of inputs?.files ?? [])
    if (written.collides(file.path) && (await isChanged?.(file)))
      (file.mtime > 0 && file.mtime <= launchedAt ? olderInputs : newerInputs).push(file.path);
  // The run started with another version of these, so the user has replaced them since.
  const uploaded = new Map(run.record?.run?.inputs?.files?.digests);
  return {
    indexes,
    newerInputs,
    olderInputs,
    backdatedInputs: olderInputs.filter((path) => uploaded.has(path)),
  };
}

/** Adds the trees of the chosen files to a task. This reads the files that come from the user's copy. */
export async function attachTrees<Task extends PreparedTask>(
  key: SpendingKey,
  task: Task,
  { ancestors }: Chain,
  chosen: ChosenEntries,
): Promise<Task> {
  const inherited: RunInput[] = [];
  const parts: (readonly TreePart[])[] = [task.borrowed ?? []];
  for (const { result } of ancestors)
    for (const { key: own, tree } of (await result?.seal(chosen, taskKeyOf(key, task.spec.salt))) ?? []) {
      inherited.push({
        tree: tree.root,
        to: INHERITED_FOLDER,
        seed: bytesToHex(own.reveal()),
        salt: own.salt,
      });
      parts.push(tree.parts);
    }
  if (inherited.length === 0) return task;
  if (inherited.length > MAX_INHERITED_TREES)
    throw invalidFieldError(
      "after",
      `files from ${inherited.length} workers`,
      `at most ${MAX_INHERITED_TREES} in the whole chain`,
    );
  const spec = { ...task.spec, runInputs: [...(task.spec.runInputs ?? []), ...inherited] };
  const borrowed = [...new Map(parts.flat().map((part) => [part.name, part])).values()];
  return { ...task, ...(await encryptSpecForOrder(key, spec, task.prepaid)), borrowed };
}

function filesGoneError(run: InternalOverview): DekuperError {
  const { folder } = run.record ?? {};
  return new DekuperError(
    "INPUT_MISSING",
    `The files of ${describeRun(run)} are not available: its provider does not answer or has deleted them, and this machine has no complete copy.`,
    {
      details: { field: "after", after: run.id },
      hint:
        folder === undefined
          ? "Try again later, or repeat that run."
          : `Put its result back into ${folder}, or repeat that run.`,
      retryable: true,
    },
  );
}
