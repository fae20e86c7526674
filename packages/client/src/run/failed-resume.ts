/** Finds the way out for a run whose command fails as soon as it starts with saved files. */

import { type DekuperError, isDekuperError } from "@dekuper/protocol";
import { newestNumberedSave } from "../lease/resume/numbered-saves.ts";
import { lastSaveTimeOf } from "../lease/resume/saves.ts";
import type { Account } from "./account.ts";
import type { InternalOverview, RunOverview } from "./overview.ts";
import { type FoundWork, findWorkSavedBy, MAX_SEARCHED_RUNS } from "./saved-work.ts";

/** Why resuming a run would fail again, and which save is left. */
export type FailedResume = {
  /** The run that has the newest save, which is worth another try once the command is fixed. */
  readonly newest: RunOverview;
} & (
  | { readonly kind: "deleted-inputs"; readonly paths: readonly string[] }
  | { readonly kind: "previous-save"; readonly from: RunOverview }
  | { readonly kind: "search-failed"; readonly error: DekuperError }
  | { readonly kind: "no-other-save" }
);

/** Returns undefined for any other end. */
export async function diagnoseResume(
  account: Account,
  run: InternalOverview,
  signal?: AbortSignal,
): Promise<FailedResume | undefined> {
  const { resumes, terms, end } = run.record ?? {};
  const source = terms?.isPrevious && resumes ? await account.host.store.load(resumes) : undefined;
  const newest = source ? await account.overview(source) : run;
  const paths = (end?.incidents ?? []).flatMap(
    (one) => (one.kind === "not-run" && one.reason === "deleted-input" && one.path) || [],
  );
  if (paths.length > 0) return { kind: "deleted-inputs", newest, paths: [...new Set(paths)] };
  try {
    if (!(await hasFailedToResume(account, run, signal))) return undefined;
    const found = await findPreviousWork(account, run, signal);
    return found ? { kind: "previous-save", newest, from: found.from } : { kind: "no-other-save", newest };
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    return { kind: "search-failed", newest, error };
  }
}

/** Tells whether a run's command failed right after a restart or resume, without completing another save. */
async function hasFailedToResume(
  account: Account,
  run: InternalOverview,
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
  run: InternalOverview,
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
