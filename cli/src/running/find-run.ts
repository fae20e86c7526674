import { listRuns, type NamedRun, type Run, readableRuns, runName } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Session } from "../session.ts";
import { isRunning, runLine } from "./namesakes.ts";
import { hasName, nearest } from "./project.ts";

/**
 * Finds the run for an argument: a name, or the beginning of an id. Without an argument, returns the newest run.
 * Throws `USAGE` if the argument fits several runs.
 */
export async function findRun(session: Session, text: string): Promise<NamedRun> {
  const wanted = text.toLowerCase().replace(/…$/, "");
  if (/^0x[0-9a-f]{64}$/.test(wanted)) {
    const known = (await listRuns(session)).find(({ taskId }) => taskId === wanted);
    if (known !== undefined) return known;
    const run = await session.market.run(wanted as Hex);
    if (!session.formerAccounts?.includes(run.consumer))
      return { ...run, name: runName(session.key, run.order) };
  }
  const runs = await listRuns(session);
  const byName = text === "" ? runs[0] : await runCalled(session, runs, text);
  if (byName !== undefined) return byName;
  const matching = runs.filter(({ taskId }) => /^0x[0-9a-f]/.test(wanted) && taskId.startsWith(wanted));
  const [only] = matching;
  if (only !== undefined && matching.length === 1) return only;
  const hint = "`dekuper list` shows your runs.";
  if (only !== undefined) {
    throw new DekuperError("USAGE", `${matching.length} runs begin with ${text}.`, {
      hint: `Give more digits. ${hint}`,
    });
  }
  throw new DekuperError(
    "NOT_FOUND",
    text === "" ? "You have no runs yet." : `You have no run called ${text}.`,
    {
      details: { run: text },
      hint: text === "" ? "`dekuper run --help` says how to start one." : hint,
    },
  );
}

/** A name means a running run before an ended one, and this project's before another's. Of ended runs it means the newest. */
async function runCalled(
  session: Session,
  runs: readonly NamedRun[],
  name: string,
): Promise<NamedRun | undefined> {
  const records = new Map((await readableRuns(session.runs)).map((record) => [record.taskId, record]));
  const called = runs.filter((run) => run.name === name || hasName(run, records.get(run.taskId), name));
  const running = nearest(
    session,
    called.filter((run) => isRunning(session, run)),
  );
  if (running.length < 2) return running[0] ?? nearest(session, called)[0];
  const lines = running.map((run) => runLine(session, run, records.has(run.taskId)));
  throw new DekuperError(
    "USAGE",
    [`${running.length} runs called ${name} are running:`, ...lines].join("\n"),
    {
      details: { run: name },
      hint: "Nothing was done. Give the id of the one that you mean.",
    },
  );
}

/** Returns what a user can type for a run here and now: its name if that means this run, else the beginning of its id. */
export async function handleOf(session: Session, run: Parameters<typeof nameOf>[0]): Promise<string> {
  const name = nameOf(run);
  const meant = await findRun(session, name).catch(() => undefined);
  return meant?.taskId === run.taskId ? name : run.taskId.slice(0, 10);
}

/** A run's name and id. */
export const named = ({ spec, taskId }: Run) => ({ name: spec.name, taskId });

/** Returns what a user can type for a run: its name, or the beginning of its id. */
export function nameOf({ name, taskId }: { readonly name: string; readonly taskId: Hex }): string {
  return /^[a-z0-9][a-z0-9-]*$/.test(name) ? name : taskId.slice(0, 10);
}
