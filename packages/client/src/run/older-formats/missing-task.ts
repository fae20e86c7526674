/** Releases up to 0.2.0 stored a run without its task, which a change of provider needs. */
import type { Account } from "../account.ts";
import type { RunRecord } from "../record.ts";
import { adoptedBudgetOf, adoptTask, storedTaskOf } from "../stored-task.ts";

/** Adds the task to such a record, if the host can still rebuild that task. */
export async function withRebuiltTask(
  account: Account,
  record: RunRecord,
  signal?: AbortSignal,
): Promise<RunRecord> {
  if (record.task !== undefined || record.foreign !== undefined || record.isClosed) return record;
  const loading = account.host.files.rebuildTask?.(
    await account.reveal(record),
    account.access(record.consumer),
    signal,
  );
  // Without its task the run is still watched, and a change of provider reports what it lacks.
  const task = await loading?.catch(() => undefined);
  if (task === undefined) return record;
  if (record.run !== undefined) return adoptTask(account, record, task);
  return account.update(record.id, (now) => ({
    ...now,
    task: storedTaskOf(task, record.id),
    budget: adoptedBudgetOf(now, task),
  }));
}
