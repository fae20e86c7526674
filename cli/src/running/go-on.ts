import { type PreparedTask, providersOf, type Run } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { shortId } from "../output/format.ts";
import { findRun, named, nameOf } from "./find-run.ts";
import { followerOf, requireKeeping } from "./keeping.ts";
import { isWorkOf } from "./namesakes.ts";
import { goOnElsewhere } from "./replace.ts";
import { canResume } from "./resume.ts";

/** Takes up a run of this machine again. Throws `WRONG_STATE` if another process follows it. */
export async function goOnWith(context: CommandContext, run: Run): Promise<Run> {
  const follower = followerOf(requireKeeping(await context.session(), run.taskId));
  if (follower !== undefined) {
    const name = nameOf(named(run));
    throw new DekuperError("WRONG_STATE", `Process ${follower} follows ${name} already.`, {
      hint: `\`dekuper logs ${name} -f\` shows its log; --new starts another run.`,
    });
  }
  context.progress.clear();
  context.out.note(`Going on with run ${shortId(run.taskId)} at ${providersOf(run)}. --new starts another.`);
  return run;
}

/** Takes up an ended run of the same work whose result this machine still lacks, or whose provider was lost. */
export async function goOnWithEnded(
  context: CommandContext,
  task: PreparedTask,
  file: string,
): Promise<Run | undefined> {
  const found = await findEnded(context, task, file);
  return found && goOnWith(context, found);
}

async function findEnded(
  context: CommandContext,
  task: PreparedTask,
  file: string,
): Promise<Run | undefined> {
  const session = await context.session();
  for (const run of await session.runs.all()) {
    const keeping = requireKeeping(session, run.taskId);
    if (keeping?.isSettled !== false) continue;
    if (!(await isWorkOf(session, run, task, context.signal))) continue;
    // It may never have been ordered.
    const ended = await findRun(session, run.taskId).catch(() => undefined);
    if (ended?.state === "completed" || followerOf(keeping) !== undefined) return run;
    const lost = ended?.leases.findIndex(({ state }) => state !== "completed") ?? 0;
    if (ended === undefined || !(await canResume(session, run, undefined))) continue;
    if (context.out.isInteractive)
      await context.confirm(
        `${nameOf(named(run))} lost its provider. Continue at another one from what it saved?`,
      );
    return goOnElsewhere(context, { run, site: lost, task, file });
  }
  return undefined;
}
