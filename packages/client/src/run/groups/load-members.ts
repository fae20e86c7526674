import type { PreparedTask } from "../../task/task.ts";
import { loadingKeysOf, varyTask } from "../../task/vary.ts";
import type { Account } from "../account.ts";
import type { Submission } from "../submission.ts";
import type { LoadedSubmission } from "./match-trials.ts";

const pathsOf = ({ inputs }: PreparedTask): string => inputs?.files.map(({ path }) => path).join("\0") ?? "";

/** Loads the tasks of a group's members. Of the trials that are alike, only the first is loaded, and the others are derived from it. */
export async function loadMemberTasks(
  account: Account,
  submissions: readonly Submission[],
  signal: AbortSignal | undefined,
): Promise<[LoadedSubmission, ...LoadedSubmission[]]> {
  const entries: LoadedSubmission[] = [];
  const bases = new Map<string, LoadedSubmission>();
  const byPaths = new Map<string, PreparedTask["inputs"]>();
  let keyOf: ReturnType<typeof loadingKeysOf> | undefined;
  for (const submission of submissions) {
    signal?.throwIfAborted();
    const { file, trial, replica } = submission;
    const values = trial?.values ?? {};
    const base = keyOf && bases.get(keyOf(values));
    let task = file && base?.submission.file && varyTask(base.task, base.submission.file, file);
    if (task === undefined) {
      task = await submission.load(account.access(), undefined);
      keyOf ??= loadingKeysOf(task);
      // Tasks with the same `inputs` object share one stored copy. Roles may read different files from the same paths.
      const paths = `${replica?.role}\0${pathsOf(task)}`;
      if (!byPaths.has(paths)) byPaths.set(paths, task.inputs);
      task = { ...task, inputs: byPaths.get(paths) };
      bases.set(keyOf(values), { submission, task });
    }
    entries.push({ submission, task });
  }
  return entries as [LoadedSubmission];
}
