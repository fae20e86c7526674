import { withEarlierStandIns } from "@dekuper/project/paths";
import {
  DekuperError,
  formatBytes,
  formatMiB,
  type Message,
  msg,
  onCommandLine,
  PRIVATE_TREE_PREFIX,
  plainText,
  setting,
  subject,
  type TaskSpec,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Market } from "../../chain/market.ts";
import { type ResumableTask, savedBytesOf } from "../../data/restore.ts";
import type { SavedTrees } from "../../data/saved-tree.ts";
import type { SpendingKey } from "../../model/keys.ts";
import { resumedProviderChoice } from "../../model/provider-choice.ts";
import { isStorageAutoSized, withStorageFor } from "../../model/sizing.ts";
import { encryptSpecForOrder, type PreparedTask } from "../../task/task.ts";
import { changedInputs } from "../upload/changed-inputs.ts";
import type { SavedWork } from "./find-saved.ts";
import { resolveConflicts } from "./input-conflicts.ts";
import { newestNumberedSave } from "./numbered-saves.ts";
import { guessOriginalFolders } from "./older-formats/guess-folders.ts";

/** A summary of the data that a task inherits from an earlier run. */
export interface ResumeSummary {
  /** The run that saved the data, or null if the task starts from scratch. */
  readonly from: Hex | null;
  /** When the newest of the data was saved, in Unix time. */
  readonly savedAt?: number | undefined;
  /** Number of files for CHECKPOINT_DIR. */
  readonly checkpointFiles: number;
  /** Number of files for the working folder and /output. */
  readonly files: number;
  /** The total size of the checkpoint files and the other files. */
  readonly bytes: number;
  /** Inputs that were added or changed since the earlier run. They override saved files with the same path. */
  readonly changedInputs: readonly string[];
  /** The saved files that changed inputs replace. An input that is older than the run never replaces one. */
  readonly replacedFiles?: readonly string[] | undefined;
  /** Messages for the user about anything that is not restored exactly as it was. */
  readonly notes: readonly string[];
  /** @internal The structure of `notes`. */
  readonly noteParts?: readonly Message[];
}

const SKIPPED_CHECKPOINT_NOTES = {
  snapshot: "That run skipped its final checkpoint, so all files come from its last snapshot before the end.",
  checkpoint:
    "That run skips its final checkpoint, so this one may be older than its result. Only the checkpoint comes back.",
  result: "That run skips its final checkpoint, and no earlier one is left. Only its result comes back.",
} as const;

/** Adds notes. `noteParts` is not enumerable, so that programs which print or compare the facts see only the text. */
export function withNotes(facts: ResumeSummary, added: readonly Message[]): ResumeSummary {
  const value = [...(facts.noteParts ?? facts.notes), ...added];
  return Object.defineProperty({ ...facts, notes: value.map((note) => plainText(note)) }, "noteParts", {
    value,
  });
}

export interface ResumeOptions {
  readonly market: Pick<Market, "task" | "head">;
  /** Accepted like in the other single steps, but no node is asked. */
  readonly links?: unknown;
  readonly key: SpendingKey;
  /** The task must be prepared with the salt of `saved`. Everything else may differ from the earlier run. */
  readonly task: PreparedTask;
  /** From `findSavedWork`. */
  readonly saved: SavedWork;
  /** The last run that resumed from this data, if any. An identical task can be ordered only once after a given run. */
  readonly after?: Hex | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Builds a task that resumes from an earlier run's saved data. When it is ordered with `startRun`, its workers start with
 * the checkpoint and the files of their working folder and /output. Throws `TASK_FILE_INVALID` if the saved data does not fit
 * in the task's storage.
 *
 * @example
 * const saved = await findSavedWork({ links, key, run: earlier });
 * const fresh = await loadTask({ path: "task.yaml", network, token, key, salt: saved?.salt });
 * const { task } = saved ? await resumeTask({ market, key, task: fresh, saved }) : { task: fresh };
 */
export async function resumeTask(
  options: ResumeOptions,
): Promise<{ readonly task: PreparedTask & ResumableTask; readonly facts: ResumeSummary }> {
  const { key, task, saved, after = saved.run.taskId, signal } = options;
  if (task.spec.salt !== saved.salt)
    throw new DekuperError("USAGE", "The task was not prepared with the salt of the saved data.", {
      hint: "Give `salt: saved.salt` to `loadTask` or `prepareTask`.",
    });
  const launchedAt = await orderedAt(options);
  const paths = await changedInputs(task, saved.run, launchedAt, signal);
  const placed = await guessOriginalFolders(saved, task);
  const { workers } = task.spec;
  const changes = { paths, files: task.inputs?.files ?? [], launchedAt };
  const { outputs, olderInputs, ...winners } = await resolveConflicts(
    saved.key,
    placed.outputs.slice(0, workers),
    changes,
  );
  const fallback = saved.fallback && {
    checkpoints: saved.fallback.checkpoints,
    outputs: (await resolveConflicts(saved.key, saved.fallback.outputs.slice(0, workers), changes)).outputs,
  };
  const checkpoints = saved.checkpoints.flat();
  const message = `The run's saved files would replace your changed ${formatPathList(olderInputs)}, whose date is before the run. To use yours, \`touch\` it.`;
  const resumed = {
    ...withStorageFor(task, savedBytesOf({ ...saved, outputs })),
    ...(olderInputs.length > 0 && { warnings: [...(task.warnings ?? []), { kind: "stale-input", message }] }),
    choice: resumedProviderChoice(options.saved.run.choice, task.choice),
    ...(await encryptSpecForOrder(
      key,
      { ...withEarlierStandIns(task.spec, saved.run.spec), after },
      task.prepaid,
    )),
    restore: { key: saved.key, checkpoints: saved.checkpoints, outputs, reached: saved.reached, fallback },
  };
  if (!isStorageAutoSized(task)) requireEnoughStorage(task.spec, savedBytesOf({ ...saved, outputs }));
  const unfinished = checkpoints.flatMap((tree) => tree?.index.skipped ?? []).filter(isUnfinished);
  const tooLarge = saved.outputs.flatMap((tree) => tree?.index.skipped ?? []).filter(isTooLarge);
  const silent = saved.run.leases.filter(({ node }) => saved.silent?.includes(node));
  const names = silent.map((lease) => ("provider" in lease ? lease.provider : lease.node));
  const last = fallback ? undefined : newestNumberedSave({ checkpoint: checkpoints, output: outputs });
  const notes = [
    saved.afterSkip !== undefined && SKIPPED_CHECKPOINT_NOTES[saved.afterSkip],
    saved.leftOut !== undefined && `Left out, to go back by one save: ${formatPathList(saved.leftOut)}.`,
    last !== undefined &&
      last.missing.length > 0 &&
      msg`${formatPathList([...last.paths.keys()])} looks incomplete: the save before it also has ${formatPathList(last.missing)}.${saved.leftOut ? "" : onCommandLine(" Add --previous to resume from that one.")}`,
    silent.length > 0 && `No answer from ${names.join(", ")}, which may have newer work than this copy.`,
    fallback !== undefined &&
      "The snapshot may hold half of a save. If the command fails with it, it starts once more from the snapshot before.",
    placed.isUnsure &&
      "The earlier provider did not record which files were in the working folder. All come back in /output.",
    placed.outputs.slice(workers).some(Boolean) &&
      `The task has fewer workers now. The files of worker-${workers} and later ones do not come back.`,
    saved.edited.length > 0 &&
      `Left out, because they were changed on this machine: ${formatPathList(saved.edited)}.`,
    unfinished.length > 0 &&
      `Left out of the checkpoint, because its save was unfinished: ${formatPathList([...new Set(unfinished.map(({ path }) => path))])}.`,
    tooLarge.length > 0 &&
      `Never saved, because of output.maxSize: ${formatPathList(tooLarge.map(({ path }) => path))}.`,
  ].filter((note) => note !== false);
  const [kept, files] = [filesOf(checkpoints), filesOf(outputs)];
  const facts = {
    from: [...checkpoints, ...outputs].some(Boolean) ? saved.run.taskId : null,
    ...(saved.savedAt && { savedAt: saved.savedAt }),
    checkpointFiles: new Set(kept.map(({ path }) => path)).size,
    files: files.length,
    bytes: [...kept, ...files].reduce((sum, { size }) => sum + size, 0),
    ...winners,
    notes: [],
  };
  return { task: resumed, facts: withNotes(facts, notes) };
}

/** Returns when the earlier run was ordered or took over a kept machine, in Unix milliseconds of this machine's clock. */
async function orderedAt({ market, saved }: ResumeOptions): Promise<number> {
  const [task, head] = await Promise.all([market.task(saved.run.taskId), market.head()]);
  const ahead = Math.max(0, Number(head.timestamp) * 1_000 - Date.now());
  return (saved.run.rerun?.at ?? task?.startedAt ?? 0) * 1_000 - ahead;
}

function requireEnoughStorage({ resources }: TaskSpec, needs: number): void {
  if (needs <= resources.storageMiB * 2 ** 20) return;
  const got = formatMiB(resources.storageMiB);
  throw new DekuperError(
    "TASK_FILE_INVALID",
    msg`${subject("resources.storage")}got ${got}, but the saved files alone take ${formatBytes(needs)}.`,
    {
      details: { field: "resources.storage", got, needs },
      hint: msg`Raise ${setting("storage", "`storage` in the task file")}.`,
    },
  );
}

const filesOf = (trees: SavedTrees) =>
  trees.flatMap((tree) => [
    ...(tree?.index.files ?? []),
    ...(tree?.index.shadowed?.files ?? []).filter(({ path }) => path.startsWith(PRIVATE_TREE_PREFIX)),
  ]);
const isUnfinished = ({ reason }: { readonly reason: string }) => reason === "unfinished";
const isTooLarge = ({ reason }: { readonly reason: string }) => reason === "too-large";

/** Lists the first few paths, followed by a count of the rest. */
export function formatPathList(paths: readonly string[], most = 5): string {
  const names = paths
    .slice(0, most)
    .join(", ")
    .replace(/\p{Cc}/gu, "?");
  return paths.length > most ? `${names} and ${paths.length - most} more` : names;
}
