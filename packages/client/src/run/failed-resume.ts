/** Finds the way out for a run whose command fails as soon as it starts with saved files. */
import { newestNumberedSave } from "../lease/resume/numbered-saves.ts";
import { lastSaveTimeOf } from "../lease/resume/saves.ts";
import type { Account } from "./account.ts";
import type { RunOverview } from "./overview.ts";
import { type FoundWork, findWorkSavedBy, MAX_SEARCHED_RUNS } from "./saved-work.ts";

/** Tells whether a run's command failed right after a restart or resume, without completing another save. */
export async function hasFailedToResume(
  account: Account,
  run: RunOverview,
  signal?: AbortSignal,
): Promise<boolean> {
  const { kind, briefRestart } = run.record?.end ?? {};
  if (kind !== "failed" || briefRestart === undefined) return false;
  const saved = await findWorkSavedBy(account, run, { signal });
  if (saved === undefined) return run.record?.resumes !== undefined;
  const trees = { checkpoint: saved.checkpoints.flat(), output: saved.outputs };
  return (
    lastSaveTimeOf(trees) < briefRestart.from * 1_000 || Boolean(newestNumberedSave(trees)?.missing.length)
  );
}

/**
 * Finds the save before a run's newest. A run that failed to resume has only the snapshot that it was given, so the search
 * begins with the run that took that snapshot.
 */
export async function findPreviousWork(
  account: Account,
  run: RunOverview,
  signal?: AbortSignal,
  depth = 0,
): Promise<FoundWork | undefined> {
  const { resumes, terms, end } = run.record ?? {};
  const startedFromNewest = resumes !== undefined && !terms?.isPrevious && !terms?.isEarlier;
  if (startedFromNewest && end?.briefRestart?.isSinceResume && depth < MAX_SEARCHED_RUNS) {
    const source =
      (await hasFailedToResume(account, run, signal)) && (await account.host.store.load(resumes));
    const found =
      source && (await findPreviousWork(account, await account.overview(source), signal, depth + 1));
    if (found) return found;
  }
  const saved = await findWorkSavedBy(account, run, { previous: true, signal });
  return saved && { from: run, saved };
}
