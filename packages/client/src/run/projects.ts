/**
 * Tells whose run a name means. Most runs are called `train`, after their script, so a name that Dekuper has derived belongs to
 * its project: in any other, only commands that show a run may find it by that name. A name that the user has chosen belongs
 * to the account.
 *
 * Two runs count as separate only on evidence. Clones of one repository are one project, and a run of the app, of another
 * machine or of release 0.5.0 could be anybody's.
 */

import { DekuperError } from "@dekuper/protocol";
import { escapeControls } from "../model/access.ts";
import { shortIdOf } from "./deletion/tombstone.ts";
import type { Origin, RunRecord } from "./record.ts";

/** The project in which a name is looked up: a task's, or that of the working directory. */
export interface NameScope extends Origin {
  /** Falls back on another project's run, for a caller that only shows it and says whose it is. */
  readonly includesOthers?: boolean | undefined;
}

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

/** Tells whether a run's name may mean it in the project `here`. */
export function answersToNameIn(record: Named | undefined, here: NameScope | undefined): boolean {
  if (record === undefined || here === undefined || here.includesOthers) return true;
  const { origin } = record;
  if (!hasDerivedName(record) || !isOtherProject(origin, here)) return true;
  if (origin.derivedName === here.derivedName) return false;
  // Steps such as `scripts/prepare.py` and `src/train.py` are launched from one folder of their repository.
  const isSiblingStep = origin.root === here.root && origin.startedIn === here.startedIn;
  return isSiblingStep || origin.startedIn === here.project;
}

type NamedRun = { readonly id: string; readonly record?: Named | undefined };

/** Returns those of the runs called `name` that it means in the project `here`. Throws `NOT_FOUND` if only other projects have any. */
export function runsMeantIn<Run extends NamedRun>(
  called: readonly Run[],
  name: string,
  here: NameScope | undefined,
): readonly Run[] {
  const own = called.filter(({ record }) => answersToNameIn(record, here));
  if (own.length === 0 && called[0] !== undefined) throw otherProjectError(name, called[0]);
  return preferProject(own, here);
}

export function otherProjectError(name: string, { id, record }: NamedRun): DekuperError {
  const folder = escapeControls(record?.origin.project ?? "");
  // A group has no id that a user could type.
  const remedy =
    record?.trial?.sweep === name
      ? "Run the command there."
      : `To use that one, give its id: ${shortIdOf(id)}`;
  return new DekuperError("NOT_FOUND", `This project has no run called ${name}.`, {
    details: { run: name },
    hint: `The project in ${folder} has one. ${remedy}`,
  });
}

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
