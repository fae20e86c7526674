import { setTimeout as sleep } from "node:timers/promises";
import {
  type NamedRun,
  type PreparedTask,
  providersOf,
  type Run,
  rateOfAll,
  readableRuns,
  rerun,
  whyNotKept,
} from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import { isDekuperError, MIN_SECONDS } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { formatCost, formatTime, shortId } from "../output/format.ts";
import type { Session } from "../session.ts";
import { report } from "./hire.ts";
import { followerOf, keep, keepingOf } from "./keeping.ts";
import { originFor } from "./project.ts";
import { noteRun, notesOf } from "./run-notes.ts";

/** Interval between looks at another process, in milliseconds. */
const LOOK_MS = 100;

/** Returns the time until which a run's machine waits for the next one, as far as this machine knows. Unix time. */
export function keptUntilOf(session: Session, taskId: Run["taskId"]): number | undefined {
  const { keepsUntil } = keepingOf(session, taskId) ?? {};
  const isOver =
    keepsUntil === undefined || keepsUntil <= Date.now() / 1000 || notesOf(session, taskId).isStopped;
  return isOver ? undefined : keepsUntil;
}

/** Says what a kept machine has cost, and will cost. */
export function keptWords(
  { token }: Session,
  { ratePerHour, orderedAt }: Pick<NamedRun, "ratePerHour" | "orderedAt">,
  until: number,
): string {
  const now = Date.now() / 1000;
  const costOf = (seconds: number) =>
    formatCost((ratePerHour * BigInt(Math.max(0, Math.ceil(seconds)))) / 3600n, token);
  const [soFar, atEnd] = [now, until].map((time) => costOf(Math.max(MIN_SECONDS, time - orderedAt)));
  return `until ${formatTime(until)}, at ${costOf(3600)} an hour. It has cost ${soFar} so far, and ${atEnd} by then.`;
}

/** Says that `dekuper run` would use a kept machine. Undefined if none can take the task. */
export async function keptPlanWords(
  session: Session,
  task: PreparedTask,
  file: string,
): Promise<string | undefined> {
  const run = (await keptRunsOf(session, file)).find(
    (run) => keptUntilOf(session, run.taskId) !== undefined && whyNotKept(run, task) === undefined,
  );
  return run && `\`dekuper run\` hires nobody: it uses ${machineWords(session, run)}.`;
}

const machineWords = ({ token }: Session, run: Run): string =>
  `the machine that ${providersOf(run)} keeps for you, at ${formatCost(rateOfAll(run.leases), token)} an hour`;

/** Returns the runs of a task file's project that may keep their machines: those whose result is here, or is being fetched. */
export async function keptRunsOf(session: Session, file: string): Promise<Run[]> {
  const { project } = originFor(file);
  return (await readableRuns(session.runs)).filter(({ taskId, spec }) => {
    if (spec.keep === undefined || notesOf(session, taskId).project !== project) return false;
    return keptUntilOf(session, taskId) !== undefined || followerOf(keepingOf(session, taskId)) !== undefined;
  });
}

/** Starts a task on a machine that its project keeps. Returns undefined if none can take it, and tells the user why. */
export async function runOnKept(
  context: CommandContext,
  task: PreparedTask,
  file: string,
  to?: string,
): Promise<Run | undefined> {
  const { out, progress, signal } = context;
  const session = await context.session();
  for (const run of await keptRunsOf(session, file)) {
    const { taskId } = run;
    if (!(await awaitResult(context, run))) continue;
    const problem = whyNotKept(run, task);
    progress.clear();
    if (problem !== undefined) {
      const fate =
        run.spec.name === task.spec.name
          ? ""
          : ` You go on paying for that one, until \`dekuper stop ${shortId(taskId)}\`.`;
      out.warn(`The kept machine does not fit: the task differs in its ${problem}.${fate}`);
      continue;
    }
    if (to !== undefined) await folderSink(to, { salt: task.spec.salt }); // before the command starts
    const before = keepingOf(session, taskId);
    if (before?.keepsUntil === undefined) continue; // another command has taken it
    keep(session, taskId, { ...before, keepsUntil: undefined });
    out.note(`Using ${machineWords(session, run)}.`);
    try {
      const onProgress = (event: Parameters<typeof report>[1]) => report(context, event);
      const next = await rerun({ ...session, store: session.runs, run, task, onProgress, signal });
      keep(session, taskId, { folder: "", isSettled: false });
      noteRun(session, taskId, originFor(file));
      return next;
    } catch (error) {
      const isGone =
        isDekuperError(error, "NOT_FOUND") || (isDekuperError(error) && error.details.reason === "not-kept");
      if (!isGone) keep(session, taskId, before);
      if (!isGone) throw error;
      noteRun(session, taskId, { isStopped: true });
      progress.clear();
      out.note("The machine is no longer kept.");
    }
  }
  return undefined;
}

/** Waits for a process that fetches a run's result. Returns whether the machine is kept then. */
async function awaitResult(context: CommandContext, { taskId, leases: [lease] }: Run): Promise<boolean> {
  const { signal } = context;
  const session = await context.session();
  if (lease !== undefined && keptUntilOf(session, taskId) === undefined) {
    const { node, index } = lease;
    const status = await session.links
      .ask(node, "status", { taskId: lease.taskId, index }, signal)
      .catch(() => undefined);
    if (status?.phase !== "ending" && status?.keepsUntil === undefined) return false;
    while (keptUntilOf(session, taskId) === undefined && followerOf(keepingOf(session, taskId)) !== undefined)
      await sleep(LOOK_MS, undefined, { signal });
  }
  return keptUntilOf(session, taskId) !== undefined;
}
