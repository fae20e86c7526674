import { listRuns, type NamedRun, stopRun } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import type { Handler } from "../run.ts";
import { followerOf, type Keeping, keep, keepingOf } from "../running/keeping.ts";
import type { Session } from "../session.ts";
import { findRun, nameOf } from "./find-run.ts";

/** `dekuper stop [RUN]`: without a name, the only one that runs. */
export const stop: Handler<{ now?: boolean }> = async (context, [text = ""], { now = false }) => {
  const session = await context.session();
  const { market, links } = session;
  const run = text === "" ? await onlyRunning(session) : await findRun(session, text);
  const name = nameOf(run);
  const isOver = run.state === "completed" || run.state === "left";
  // A process that follows the run still downloads the result, but hires no other provider.
  const followed = followedOf(session, run);
  if (followed !== undefined) keep(session, run.taskId, { ...followed, isSettled: true });
  if (!isOver) {
    context.progress.step(now ? `stopping the clock of ${name}` : `ending ${name} and saving its output`);
    await stopRun({ market, links, run, now, signal: context.signal });
    if (followed === undefined) keep(session, run.taskId, { folder: "", isSettled: true });
  }
  const { state, paid } = await findRun(session, run.taskId);
  return {
    json: { taskId: run.taskId, name: run.name, state, paid },
    print: (out) => {
      out.line(isOver && followed === undefined ? `${name} has ended already.` : `${name} is stopped.`);
      out.next(state === "left" ? `dekuper show ${name}` : `dekuper fetch ${name}`);
    },
  };
};

/** Returns the record of a run if another process follows it now. */
function followedOf(session: Session, { taskId }: NamedRun): Keeping | undefined {
  const keeping = keepingOf(session, taskId);
  return followerOf(keeping) === undefined ? undefined : keeping;
}

async function onlyRunning(session: Session): Promise<NamedRun> {
  const running = (await listRuns(session)).filter(
    (run) => run.state === "running" || (run.state !== "completed" && followedOf(session, run)),
  );
  const [only] = running;
  if (only !== undefined && running.length === 1) return only;
  throw new DekuperError("USAGE", only === undefined ? "Nothing runs." : `${running.length} runs go on.`, {
    hint: "`dekuper list` shows your runs; name the one to stop.",
  });
}
