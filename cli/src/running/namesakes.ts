import {
  findRun as findOrdered,
  isSameWork,
  listRuns,
  type NamedRun,
  type PreparedTask,
  type Run,
  readableRuns,
} from "@dekuper/client";
import { DekuperError, MIN_SECONDS } from "@dekuper/protocol";
import { formatCost, formatTime } from "../output/format.ts";
import type { Session } from "../session.ts";
import { followerOf, keepingOf } from "./keeping.ts";
import { hasName, originOf, typedPath } from "./project.ts";
import { notesOf } from "./run-notes.ts";

/** A running run with the name of a task that is about to be ordered. */
export interface Namesake {
  readonly name: string;
  readonly run: NamedRun;
  /** Missing if another machine started it. */
  readonly record: Run | undefined;
  /** Whether it does the task's work. Only the machine that started a run can tell. */
  readonly work: "same" | "changed" | "unknown";
}

/** Tells whether a run is paid now, or has a follower that looks for another provider. */
export function isRunning(session: Session, run: Pick<NamedRun, "taskId" | "state" | "orderedAt">): boolean {
  // A stopped run is paid for its first minute. After that, only the chain counts.
  const isFirstMinute = Date.now() / 1000 < run.orderedAt + 2 * MIN_SECONDS;
  if (run.state === "running") return !(isFirstMinute && notesOf(session, run.taskId).isStopped);
  const keeping = keepingOf(session, run.taskId);
  return run.state !== "completed" && keeping?.isSettled === false && followerOf(keeping) !== undefined;
}

/** Returns the account's running runs of a name, whichever machine started them, newest first. */
export async function runningUnder(session: Session, name: string): Promise<Omit<Namesake, "work">[]> {
  const [runs, records] = await Promise.all([listRuns(session), readableRuns(session.runs)]);
  return runs
    .map((run) => ({ name, run, record: records.find(({ taskId }) => taskId === run.taskId) }))
    .filter(({ run, record }) => hasName(run, record, name) && isRunning(session, run));
}

/** Finds the running runs with a task's name, and compares their work with it. */
export async function namesakesOf(
  session: Session,
  task: PreparedTask,
  signal: AbortSignal,
): Promise<Namesake[]> {
  await awaitSentOrders(session, task.spec.name, signal);
  const found: Namesake[] = [];
  for (const other of await runningUnder(session, task.spec.name)) {
    const isSame = other.record && (await isWorkOf(session, other.record, task, signal));
    found.push({ ...other, work: isSame === undefined ? "unknown" : isSame ? "same" : "changed" });
  }
  return found;
}

/** `isSameWork` that allows for the defaults of release 0.1.0 only if that release started the run. */
export function isWorkOf(
  session: Session,
  run: Run,
  task: PreparedTask,
  signal?: AbortSignal,
): Promise<boolean> {
  const isReleased = notesOf(session, run.taskId).file === undefined;
  return isSameWork(run, isReleased ? task : { spec: task.spec, inputs: task.inputs }, signal);
}

/** Waits until the orders that a killed command may have sent are mined or have expired. */
async function awaitSentOrders(
  { market, runs, key }: Session,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const [newest] = (await runs.all()).filter(
    ({ spec, consumer }) => spec.name === name && consumer === key.account.address,
  );
  if (newest === undefined) return;
  await findOrdered({ market, store: { ...runs, all: async () => [newest] }, task: newest, signal });
}

/** Describes a running run in one line, so that the user can tell it from others of its name. */
export function runLine(session: Session, run: NamedRun, isKnown: boolean): string {
  const { project, startedIn } = originOf(session, run.taskId);
  const folder = project ?? startedIn;
  const path = folder && typedPath(folder);
  const from = path === "." ? "this folder" : (path ?? (isKnown ? "this machine" : "another machine"));
  const price = `${formatCost(run.ratePerHour, session.token)} an hour`;
  return `${run.taskId.slice(0, 10)} since ${formatTime(run.orderedAt)}, ${price}, from ${from}`;
}

/** Says which runs of a name are running, with a line for each. */
export function namesakeWords(
  session: Session,
  found: readonly (Omit<Namesake, "work"> & Partial<Namesake>)[],
): string {
  const [{ name, work } = { name: "" }] = found;
  const heads = {
    same: `${name} is running already, and the task has not changed:`,
    changed: `${name} is still running, and the task has changed since it began:`,
    unknown: `${name} is running already. Only the machine that started it can tell whether it is the same task:`,
  };
  const head =
    found.length > 1
      ? `${found.length} runs called ${name} are running:`
      : work === undefined
        ? `${name} was started elsewhere in the meantime:`
        : heads[work];
  return [head, ...found.map(({ run, record }) => runLine(session, run, record !== undefined))].join("\n");
}

/** The refusal to hire while runs of the same name are running. */
export function runExists(session: Session, found: Parameters<typeof namesakeWords>[1]): DekuperError {
  const ids = found.map(({ run }) => run.taskId.slice(0, 10));
  const hint =
    ids.length > 1
      ? "Stop them with `dekuper stop ID`, follow one with `dekuper logs ID -f`, or give --new to pay for one more."
      : `Give --replace to stop it first, or --new to pay for both. \`dekuper logs ${ids[0]} -f\` follows it.`;
  return new DekuperError("RUN_EXISTS", namesakeWords(session, found), {
    details: { name: found[0]?.name, ...(ids.length === 1 && { run: ids[0] }) },
    hint,
  });
}
