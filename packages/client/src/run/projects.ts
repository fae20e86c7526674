/**
 * Tells whose run a name means. Most runs are called `train`, after their script, so a name that Dekuper has derived belongs to
 * its project. A name that the user has chosen belongs to the account.
 *
 * Two runs count as separate only on evidence. Clones of one repository are one project, and a run of the app, of another
 * machine or of release 0.5.0 could be anybody's.
 */

import type { Origin, RunRecord } from "./record.ts";

/** A run or a task that is about to become one. */
export type Named = Pick<RunRecord, "name" | "origin"> & {
  readonly trial?: { readonly sweep: string } | undefined;
};

export const hasDerivedName = ({ name, trial, origin }: Named): boolean =>
  (trial?.sweep ?? name) === origin.derivedName;

/** Returns true for two different repositories, and for two folders side by side in one, such as `speech/` and `vision/`. */
export function isOtherProject(one: Origin | undefined, other: Origin): boolean {
  if (one?.repository === undefined || other.repository === undefined) return false;
  if (!one.repository.some((id) => other.repository?.includes(id))) return true;
  const [first, second] = [folderInRepository(one), folderInRepository(other)];
  return !first.startsWith(second) && !second.startsWith(first);
}

const folderInRepository = ({ root = "", project = root }: Origin): string =>
  `${project.slice(root.length).replaceAll("\\", "/")}/`;

/** Tells whether a task's name is its project's own, and the run lies outside that project. */
export const isOutsideScope = (run: { readonly record?: Named | undefined }, task: Named): boolean =>
  hasDerivedName(task) && isOtherProject(run.record?.origin, task.origin);

/** Of the runs that have one name, drops those that other projects have derived it for, if the project `here` has any. */
export function preferProject<Run extends { readonly record?: Named | undefined }>(
  called: readonly Run[],
  here: Origin | undefined,
): readonly Run[] {
  if (here === undefined) return called;
  const isOwn = ({ record }: Run) => record?.origin.project !== undefined && !otherProjectOf(record, here);
  if (!called.some(isOwn)) return called;
  return called.filter((run) => isOwn(run) || run.record === undefined || !hasDerivedName(run.record));
}

/** Returns the folder of a run's project, unless that is the project `here`, or unknown. */
export function otherProjectOf(record: Pick<Named, "origin"> | undefined, here: Origin): string | undefined {
  const { origin = {} } = record ?? {};
  // Records up to release 0.5.0 have no `repository`, so their clones look like other projects.
  const isOther =
    origin.repository === undefined
      ? origin.root !== undefined && here.root !== undefined && origin.root !== here.root
      : isOtherProject(origin, here);
  return isOther ? origin.project : undefined;
}
