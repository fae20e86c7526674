import { realpathSync } from "node:fs";
import { dirname, isAbsolute, relative, resolve, sep } from "node:path";
import { listRuns, type NamedRun, type Run, readableRuns } from "@dekuper/client";
import type { Hex } from "viem";
import type { Session } from "../session.ts";
import { keepingOf } from "./keeping.ts";
import { notesOf, type RunNotes } from "./run-notes.ts";

/** Where a run comes from. Its project is the folder of its task file. */
export type Origin = Pick<RunNotes, "file" | "project" | "startedIn">;

/** Bytes of a name that an order's label holds. */
const LABEL_BYTES = 32;

/** Returns the origin of a run that starts from this task file now. */
export function originFor(file: string): Origin {
  const path = resolve(file);
  return { file: path, project: realFolder(dirname(path)), startedIn: realFolder(".") };
}

/** Returns a run's origin. Release 0.1.0 stored none, but it put the result into the user's folder by default. */
export function originOf(session: Session, taskId: Hex): Origin {
  const { file, project, startedIn } = notesOf(session, taskId);
  if (startedIn !== undefined) return { file, project, startedIn };
  const result = keepingOf(session, taskId)?.folder;
  return result ? { startedIn: realFolder(dirname(result)) } : {};
}

/**
 * Measures how well a run belongs to the folder in which the user is: 0 if not at all. It belongs to its project with all
 * folders below, and to the folder in which it was started. The deepest folder has the highest number.
 */
export function nearness({ project, startedIn }: Origin, here: string): number {
  if (project === here) return here.length + 2;
  if (startedIn === here) return here.length + 1;
  return project !== undefined && isWithin(here, project) ? project.length : 0;
}

/** Returns the runs that belong best to the folder in which the user is, or all if none belongs to it. */
export function nearest(session: Session, runs: readonly NamedRun[]): NamedRun[] {
  const here = realFolder(".");
  const scores = runs.map(({ taskId }) => nearness(originOf(session, taskId), here));
  const best = Math.max(...scores);
  return runs.filter((_, at) => scores[at] === best);
}

/** Tells whether no run can belong better to the folder in which the user is. */
export function isOfThisFolder(session: Session, taskId: Hex): boolean {
  return originOf(session, taskId).project === realFolder(".");
}

/** Tells whether a run has this name. The chain has only the beginning of a long name; `record` has all of it. */
export function hasName(run: Pick<NamedRun, "name">, record: Run | undefined, name: string): boolean {
  if (record !== undefined) return record.spec.name === name;
  const label = new Uint8Array(LABEL_BYTES);
  return run.name === name.slice(0, new TextEncoder().encodeInto(name, label).read);
}

/** Returns the newest run of this name in the project of a task file. */
export async function lastRunOf(session: Session, file: string, name: string): Promise<NamedRun | undefined> {
  const own = originFor(file);
  const [runs, records] = await Promise.all([listRuns(session), readableRuns(session.runs)]);
  return runs.find(({ taskId }) => {
    if (!records.some((record) => record.taskId === taskId && record.spec.name === name)) return false;
    const { project, startedIn } = originOf(session, taskId);
    if (project !== undefined) return project === own.project;
    return startedIn !== undefined && (startedIn === own.project || startedIn === own.startedIn);
  });
}

/** Returns a path as the user would type it here. */
export function typedPath(path: string): string {
  return isWithin(path, resolve(".")) ? relative(".", path) || "." : path;
}

function isWithin(path: string, folder: string): boolean {
  const way = relative(folder, path);
  return way.split(sep)[0] !== ".." && !isAbsolute(way);
}

function realFolder(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return resolve(path); // it has been deleted since
  }
}
