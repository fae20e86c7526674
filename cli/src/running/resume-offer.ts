import type { NamedRun, Run } from "@dekuper/client";
import type { Outcome, RunStatus } from "@dekuper/protocol";
import { quoted } from "../invocation.ts";
import type { Session } from "../session.ts";
import { keepingOf } from "./keeping.ts";
import { isRunning } from "./namesakes.ts";
import { lastRunOf, typedPath } from "./project.ts";
import { canResume } from "./resume.ts";
import { notesOf } from "./run-notes.ts";

/** What to change before a run goes on, by how it ended. */
const FIRST: Partial<Record<Outcome, string>> = {
  TimeLimit: "raise `duration` if it needs more time; ",
  OutOfMemory: "raise `memory`; ",
  OutOfMoney: "add money with `dekuper account deposit`; ",
};

/** Tells whether an ended run did not finish, and has saved something to go on from. */
export async function isResumable(
  session: Session,
  run: Run,
  status: RunStatus | undefined,
): Promise<boolean> {
  const outcome = status?.result?.statement.outcome ?? keepingOf(session, run.taskId)?.outcome;
  return outcome !== "Success" && canResume(session, run, status);
}

/** Says how to go on after a run that did not finish. */
export const resumeAdvice = (outcome: Outcome): string =>
  `${FIRST[outcome] ?? ""}--resume goes on from what it has saved`;

/** Tells a user who does not resume that this machine has saved work of the project's last run. Undefined if it has none. */
export async function unusedWorkWords(
  session: Session,
  file: string,
  name: string,
): Promise<string | undefined> {
  const last = await lastRunOf(session, file, name);
  if (last === undefined || isRunning(session, last)) return undefined;
  const record = await session.runs.load(last.taskId);
  if (record === undefined || keepingOf(session, last.taskId)?.outcome === undefined) return undefined;
  if (!(await isResumable(session, record, undefined))) return undefined;
  return `This starts from the beginning. With --resume it goes on from what run ${last.taskId.slice(0, 10)} has saved.`;
}

/** Adds --resume to a `dekuper run` command line, before the arguments of a script. */
export const withResume = (command: string): string =>
  command.replace(/^dekuper run ('[^']*'|\\.|[^\s'\\])+/, "$& --resume");

/** Returns the command that goes on from a run. Undefined if there is nothing to resume, or the project has a newer run. */
export async function resumeCommandOf(
  session: Session,
  run: NamedRun,
  status: RunStatus | undefined,
): Promise<string | undefined> {
  const record = await session.runs.load(run.taskId);
  if (record === undefined || isRunning(session, run) || !(await isResumable(session, record, status)))
    return undefined;
  // Release 0.1.0 did not store the task file's path.
  const { file } = notesOf(session, run.taskId);
  const last = await lastRunOf(session, file ?? "FILE", record.spec.name);
  if (last?.taskId !== run.taskId) return undefined;
  return `dekuper run ${file === undefined ? "FILE" : quoted(typedPath(file))} --resume`;
}
